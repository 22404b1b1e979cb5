"""Runs containers from images for the engine `process`, without root, runc or CNI plugins.

bundle          the files of a container         start               the program that becomes the container
pod_network     connects pods to the machine     kit/rootless/pod    creates the pod's network namespace
pod_ports       finds a pod's open ports         outgoing_connections  relays what leaves a pod
"""
