"""The words by which clients recognize a container that our runtime has refused, in the message of its state."""

REFUSAL = "this node has no user namespaces"
"""Each refusal of such a node has these words before its remedy. Waiting does not help then."""
