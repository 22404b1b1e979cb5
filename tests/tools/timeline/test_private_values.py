"""The page of a copied cluster has no value of a variable, an argument or a setting, not even within a message."""

from minik8s.tools.timeline.private_values import hide_private_values


def test_arguments_keep_only_the_names_of_their_flags():
    container = {"command": ["app", "--password=made-up-1"], "args": ["--token", "made-up-2", "-pmade-up-3"]}
    assert hide_private_values(container, b"salt") == {
        "command": ["(hidden)", "--password=(hidden)"],
        "args": ["--token", "(hidden)", "-p(hidden)"],
    }


def test_message_that_quotes_a_private_value_keeps_its_names():
    variables = [{"name": "PASSWORD", "value": "made-up-1"}, {"name": "HOST", "value": "shop-db"}]
    probe = {"httpGet": {"httpHeaders": [{"name": "Authorization", "value": "made-up-3"}]}}
    pod = {
        "metadata": {"name": "shop-db"},
        "spec": {"containers": [{"env": variables, "args": ["--key=made-up-2"], "livenessProbe": probe}]},
        "status": {"message": "shop-db refuses made-up-1 and made-up-2"},
    }
    hidden = hide_private_values(pod, b"salt")
    assert "made-up" not in str(hidden)
    assert hidden["status"]["message"].startswith("shop-db refuses [hidden")
