"""`kubectl uncordon`: marks nodes as schedulable."""

from minik8s.kubectl.node_cordoning import build_cordon_command

COMMAND = build_cordon_command("uncordon NODE", False)
run = COMMAND.run
