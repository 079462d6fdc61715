#!/usr/bin/python3
"""Single sign-on in a real Chromium, with the forms of oidc-provider: `page_sign_on.py BASE_URL`."""

import json
import sys

from selenium.webdriver.common.by import By

from page_tour import Tour

# A token that is due for renewal but far from its expiry, and a provider that never replies.
WHILE_THE_PROVIDER_HANGS = """
    const tokens = {access_token: "valid", refresh_token: "any", renewAt: 0, expiresAt: Date.now() + 3600000};
    let requests = 0;
    sessionStorage.setItem("warren.tokens", JSON.stringify(tokens));
    window.fetch = url => new Promise(() => (requests += String(url).endsWith("/oauth2/token")));
    return import("/page/sign_on.js").then(async page => [await page.accessToken(), await page.accessToken(), requests]);
"""


def main() -> None:
    tour = Tour(sys.argv[1], None)
    browser = tour.browser

    def click(selector: str) -> None:
        tour.on(selector, lambda: browser.find_element(By.CSS_SELECTOR, selector), tour.click)

    def access_token() -> str:
        return str(json.loads(browser.execute_script("return sessionStorage.getItem('warren.tokens')"))["access_token"])

    try:
        browser.get(tour.base + "/js/oidc-oauth/login-callback.html?code=x&state=y")
        tour.shows("this login was not started in this tab")
        assert not browser.find_elements(By.ID, "password"), "the page asks for a password"
        browser.get(tour.base + "/#/queues")
        click("#sign-on")
        tour.until("the provider's form", lambda: browser.find_element(By.NAME, "login")).send_keys("ann")
        browser.find_element(By.NAME, "password").send_keys("any")
        click("button[type=submit]")
        tour.shows("Authorize")
        click("button[type=submit]")
        tour.until("the user", lambda: browser.find_element(By.CSS_SELECTOR, "header .user").text == "ann")
        assert browser.current_url == tour.base + "/#/queues", browser.current_url
        first = access_token()
        tour.until("a renewed token", lambda: access_token() != first)
        tour.go("admin", "Users")
        assert "page secret" not in browser.execute_script("return JSON.stringify(sessionStorage)")
        click("header button.plain")
        click("button[name=logout]")
        tour.shows("Log in with single sign-on")
        assert browser.execute_script("return sessionStorage.getItem('warren.tokens')") is None
        assert browser.execute_script(WHILE_THE_PROVIDER_HANGS) == ["valid", "valid", 1]
    except BaseException:
        print(browser.current_url, tour.text(), browser.get_log("browser"), file=sys.stderr)
        raise
    finally:
        browser.quit()


if __name__ == "__main__":
    main()
