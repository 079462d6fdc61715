"""Commands that list and change queues, streams and their replicas."""
