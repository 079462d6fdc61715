// Processes the messages of the queue "orders", and connects again after any failure.
package main

import (
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// A failover can deliver an order twice, so this function must be idempotent.
func process(order string) {
	fmt.Println("processed", order)
}

func work(url string) error {
	connection, err := amqp.Dial(url) // Dial asks for a heartbeat of 10 seconds.
	if err != nil {
		return err
	}
	defer connection.Close()
	channel, err := connection.Channel()
	if err != nil {
		return err
	}
	if _, err := channel.QueueDeclare("orders", true, false, false, false, nil); err != nil {
		return err
	}
	if err := channel.Qos(20, 0, false); err != nil {
		return err
	}
	deliveries, err := channel.Consume("orders", "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	for delivery := range deliveries {
		process(string(delivery.Body))
		if err := delivery.Ack(false); err != nil {
			return err
		}
	}
	return errors.New("a cancelled consumer or a broken connection")
}

func main() {
	url, isSet := os.LookupEnv("AMQP_URL")
	if !isSet {
		url = "amqp://guest:guest@127.0.0.1:5672/%2F"
	}
	for {
		log.Println("connecting again after:", work(url))
		time.Sleep(time.Second)
	}
}
