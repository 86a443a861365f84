"""The work of bench/soak.sh. Begin to read at __main__.py."""
