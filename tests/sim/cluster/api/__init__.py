"""The API in the simulation: generated requests, and the rules for every response that any client gets."""
