"""The code of `tools/packages/build`. `cli` runs the steps; each other module makes one kind of file, or serves those that do."""
