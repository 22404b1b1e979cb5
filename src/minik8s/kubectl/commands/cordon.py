"""`kubectl cordon`: marks nodes as unschedulable."""

from minik8s.kubectl.node_cordoning import build_cordon_command

COMMAND = build_cordon_command("cordon NODE", True)
run = COMMAND.run
