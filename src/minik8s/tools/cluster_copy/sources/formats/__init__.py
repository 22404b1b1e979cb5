"""The layouts of dumps, one in each file. `catalog` lists them."""
