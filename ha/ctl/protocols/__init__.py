"""Commands for the clients of the stream protocol, MQTT and Kafka."""
