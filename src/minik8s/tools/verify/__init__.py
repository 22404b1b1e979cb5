"""Checks recorded histories of a store's clients against etcd's guarantees, for `minik8s verify`. Pure."""
