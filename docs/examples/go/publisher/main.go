// Publishes each line of the standard input to the queue "orders", and repeats it until the broker confirms it.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

type publisher struct {
	connection *amqp.Connection
	channel    *amqp.Channel
	confirms   chan amqp.Confirmation
	returns    chan amqp.Return
}

func (p *publisher) connect() (err error) {
	url, isSet := os.LookupEnv("AMQP_URL")
	if !isSet {
		url = "amqp://guest:guest@127.0.0.1:5672/%2F"
	}
	if p.connection, err = amqp.Dial(url); err != nil { // Dial asks for a heartbeat of 10 seconds.
		return err
	}
	if p.channel, err = p.connection.Channel(); err != nil {
		return err
	}
	if _, err = p.channel.QueueDeclare("orders", true, false, false, false, nil); err != nil {
		return err
	}
	p.confirms = p.channel.NotifyPublish(make(chan amqp.Confirmation, 1))
	p.returns = p.channel.NotifyReturn(make(chan amqp.Return, 1))
	return p.channel.Confirm(false)
}

func (p *publisher) close() {
	if p.connection != nil {
		p.connection.Close()
		p.connection = nil
	}
}

func (p *publisher) publishOnce(order string) error {
	if p.connection == nil {
		if err := p.connect(); err != nil {
			return err
		}
	}
	message := amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(order)}
	if err := p.channel.PublishWithContext(context.Background(), "", "orders", true, false, message); err != nil {
		return err
	}
	if confirm := <-p.confirms; !confirm.Ack {
		return errors.New("a nack or a broken connection")
	}
	if len(p.returns) > 0 { // A return arrives before its confirm.
		return errors.New("the queue is missing")
	}
	return nil
}

func main() {
	var p publisher
	defer p.close()
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		for err := p.publishOnce(lines.Text()); err != nil; err = p.publishOnce(lines.Text()) {
			log.Println("connecting again after:", err)
			p.close()
			time.Sleep(time.Second)
		}
		fmt.Println("published", lines.Text())
	}
	if err := lines.Err(); err != nil {
		log.Fatal(err)
	}
}
