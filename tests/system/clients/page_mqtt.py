#!/usr/bin/python3
"""The browser's part of test_mqtt_management.py: `page_mqtt.py BASE_URL mqtt`."""

from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys

from page_views import PHONE, run, texts


def search(tour, text):
    tour.on("the filter", lambda: tour.browser.find_element(By.CSS_SELECTOR, "input[type=search]"),
            lambda field: field.send_keys(Keys.CONTROL, "a", Keys.NULL, text, Keys.ENTER))


def stall_next_request(tour, text):
    """The next request that has `text` in its URL gets no reply, so the page must give up on it and try again."""
    tour.browser.execute_script("""
        const text = arguments[0], original = window.fetch;
        window.fetch = (url, options) => {
            if (!String(url).includes(text)) return original(url, options);
            window.fetch = original;
            return new Promise((resolve, reject) => options.signal.addEventListener("abort", reject));
        };""", text)


def mqtt(tour):
    tour.go("connections", "Connections")
    stall_next_request(tour, "name=gateway")
    search(tour, "gateway")
    tour.shows("1 of 2 items")
    tour.go("mqtt", "MQTT sessions")
    tour.shows("gateway / guest connected", "sleeper / ann offline", "home/+/set", "no local")
    tour.picture("mqtt-sessions")
    tour.on("the vhost", lambda: tour.browser.find_element(By.ID, "vhost"), lambda selector: selector.send_keys("/"))
    tour.go("mqtt/retained", "MQTT retained messages")
    tour.shows("$state up", "<b>on</b>", "text, the first 4.0 KiB")
    tour.picture("mqtt-retained")
    tour.press("▶")
    tour.shows("Page 2", "plant/119")
    search(tour, "home#")
    tour.shows("must be an MQTT topic filter")
    search(tour, "home/+")
    tour.until("three messages", lambda: len(texts(tour, "tbody tr")) == 3)
    tour.press("Delete")
    tour.until("two messages", lambda: len(texts(tour, "tbody tr")) == 2)
    tour.go("mqtt/sessions", "MQTT sessions")
    search(tour, "sleep")
    tour.shows("1 of 3 items")
    tour.look(**PHONE)
    assert tour.browser.execute_script("return document.documentElement.scrollWidth") <= PHONE["width"]


if __name__ == "__main__":
    run({"mqtt": mqtt})
