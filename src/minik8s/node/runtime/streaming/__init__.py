"""Serves kubectl's exec, attach and port-forward requests for the containers of a node.

As in every CRI runtime, each call returns a URL, which the kubelet opens with SPDY/3.1.

    CRI Exec ─▶ service ─▶ server.offer ─▶ URL ─▶ kubelet ─▶ server ─▶ Exec, Attach or PortForwardSession ─▶ program
"""
