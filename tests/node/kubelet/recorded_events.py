"""Stands in for the kubelet's EventRecorder, and keeps what it gets."""


class Events:
    def __init__(self) -> None:
        self.reasons: list[str] = []
        self.messages: list[str] = []

    def event(self, obj, type_, reason, message, *, field_path=""):
        self.reasons.append(reason)
        self.messages.append(message)
