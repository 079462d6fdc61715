"""The migration from RabbitMQ."""
