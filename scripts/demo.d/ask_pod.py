"""Prints the HTTP status with which a pod responds, or why it does not. The demo runs it in the cluster's network.

python ask_pod.py ADDRESS PORT
"""

import http.client
import sys
from contextlib import closing

with closing(http.client.HTTPConnection(sys.argv[1], int(sys.argv[2]), timeout=30)) as connection:
    try:
        connection.request("GET", "/")
        print(connection.getresponse().status)
    except OSError as error:
        print(error)
