apiVersion: v2
name: warren
description: A RabbitMQ-compatible message broker with Raft-replicated queues
type: application
version: 1.3.0
appVersion: 1.3.0
kubeVersion: ">=1.28.0-0"
keywords: [amqp, rabbitmq, message-broker]
