"""An error is shown where it is."""

import pytest

from minik8s.control.apiserver import cel
from minik8s.control.apiserver.cel import DYN, CelError


def test_error_message_points_to_the_position():
    with pytest.raises(CelError) as caught:
        cel.compile("self.a ==\n  nope", {"self": DYN})
    assert caught.value.message == (
        "ERROR: <input>:2:3: undeclared reference to 'nope' (in container '')\n |   nope\n | ..^"
    )
