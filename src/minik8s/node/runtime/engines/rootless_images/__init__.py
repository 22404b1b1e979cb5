"""Runs the containers of the engine `process` in user namespaces, without root, runc or CNI plugins.

bundle          the files of a container         start               the program that becomes the container
pause           process 1 of shared processes    shared_processes    starts and ends it
trial           tries the machine's namespaces
pod_network     connects pods to the machine     kit/rootless/pod    creates the pod's network namespace
pod_ports       finds a pod's open ports         outgoing_connections  relays what leaves a pod
"""
