"""The error of a start that has failed."""

from minik8s.node.kubelet.lifecycle.launch_error import LaunchError
from minik8s.node.kubelet.lifecycle.rejections import PodRejection


def test_text_of_the_error_is_its_message_without_the_reason():
    assert str(LaunchError("FailedMount", "no such volume")) == "no such volume"


def test_error_asks_for_an_ordinary_back_off_unless_it_says_otherwise():
    error = LaunchError("FailedMount", "no")
    assert (error.is_passing, error.awaits_wake, error.verdict) == (False, False, None)
    verdict = PodRejection("Unsupported", "never")
    error = LaunchError("FailedMount", "no", is_passing=True, awaits_wake=True, verdict=verdict)
    assert (error.is_passing, error.awaits_wake, error.verdict) == (True, True, verdict)
