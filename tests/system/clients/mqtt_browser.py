"""Prints the text of a page that uses Web MQTT, and finds its connection on the management page.

Usage: mqtt_browser.py PAGE_URL MANAGEMENT_URL CLIENT_ID
"""

import sys

from page_tour import By, Tour

page, management, client_id = sys.argv[1:]
tour = Tour(management, None)
try:
    tour.browser.get(page)
    print(tour.until("the page has text", tour.text))
    tour.browser.switch_to.new_window("tab")
    tour.browser.get(management)
    tour.log_in("guest")
    tour.shows("Overview")
    tour.go("connections", "Connections")
    tour.shows(client_id, "Web MQTT 5-0")
    tour.on("the connection", lambda: tour.browser.find_element(By.CSS_SELECTOR, "a[href^='#/connection/']"), tour.click)
    tour.shows("Client ID", "Keep-alive", client_id)
finally:
    tour.browser.quit()
