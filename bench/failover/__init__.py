"""The work of bench/failover.sh. Begin to read at __main__.py."""
