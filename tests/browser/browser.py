"""What the tests of the node's page share: a node that serves it, and a real browser that somebody uses."""
import http.client
import json
import os
import pathlib
import shutil
import sys
import tempfile
import urllib.parse

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "integration"))

import remora  # noqa: E402

CHROMIUM = shutil.which("chromium")
DRIVER = shutil.which("chromedriver")
NPM = shutil.which("npm")
TOOLS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "build", "npm")  # as lint.sh


def serve_page(node):
    """Before the node starts: it will have a page, at node.page_port."""
    node.page_port = remora.free_ports(1)[0]
    node.arguments = [*node.arguments, "--http", f"127.0.0.1:{node.page_port}"]
    return node


def link(node, *arguments):
    """As `remora dashboard` gives it: where it leads, and its secret."""
    answer = json.loads(node.cli("--json", "dashboard", *arguments).stdout)
    return answer["url"], urllib.parse.parse_qs(urllib.parse.urlsplit(answer["url"]).fragment)["link"][0]


class Visitor:
    """Somebody who speaks HTTP to the page's server, without a browser that would keep him from mistakes."""

    def __init__(self, node):
        self.port = node.page_port
        self.host = f"127.0.0.1:{self.port}"
        self.cookie = None

    def ask(self, path, method="GET", read=True, **headers):
        """headers: names with "_" for "-"; None leaves one out that is sent otherwise."""
        sent = {"Host": self.host, "Cookie": self.cookie, **{name.replace("_", "-"): value for name, value in headers.items()}}
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=60 * remora.SLOW)
        connection.putrequest(method, path, skip_host=True, skip_accept_encoding=True)
        for name, value in sent.items():
            if value is not None:
                connection.putheader(name, value)
        connection.endheaders()
        response = connection.getresponse()
        response.connection = connection
        if read:
            response.body = response.read()
            connection.close()
        return response

    def enter(self, secret):
        """As the page does with the secret of a link."""
        response = self.ask("/session", "POST", Origin=f"http://{self.host}", Authorization=f"Bearer {secret}")
        if response.getheader("Set-Cookie"):
            self.cookie = response.getheader("Set-Cookie").split(";")[0]
        return response

    def call(self, method, **params):
        """A method of the API, by way of the page: its result, or its error as a list."""
        response = self.ask(f"/api/{method}?" + urllib.parse.urlencode(params))
        answer = json.loads(response.body)
        return answer["result"] if "result" in answer else answer["error"]


def open_browser(width=1280, height=900, dark=False, proxy=None):
    """Chromium without a window, which reaches nothing but this machine. proxy: a host name for a reverse proxy on loopback, whose
    certificate is self-signed."""
    from selenium import webdriver
    from selenium.webdriver.chrome.service import Service

    options = webdriver.ChromeOptions()
    options.binary_location = CHROMIUM
    options.accept_insecure_certs = proxy is not None
    names = f"MAP {proxy} 127.0.0.1, " if proxy else ""
    profile = tempfile.mkdtemp(prefix="remora-browser-")
    for argument in ("--headless=new", "--disable-gpu", "--disable-dev-shm-usage", "--disable-quic", "--disable-background-networking",
                     "--disable-component-update", "--disable-sync", "--no-first-run", "--disable-extensions", f"--user-data-dir={profile}",
                     f"--host-resolver-rules={names}MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost", f"--window-size={width},{height}"):
        options.add_argument(argument)
    if os.geteuid() == 0:
        options.add_argument("--no-sandbox")  # chromium starts as root only without it
    if proxy:
        options.add_argument("--no-proxy-server")
    if dark:
        options.add_argument("--force-dark-mode")
    options.add_experimental_option("prefs", {"download.default_directory": profile, "download.prompt_for_download": False})
    options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
    browser = webdriver.Chrome(service=Service(DRIVER), options=options)
    browser.set_page_load_timeout(120 * remora.SLOW)
    browser.profile = profile
    return browser


class Browser:
    """Somebody who looks at the page, and uses it as people do: by what is written there."""

    def __init__(self, **options):
        self.driver = open_browser(**options)

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        problems = [entry for entry in self.driver.get_log("browser") if entry["level"] in ("SEVERE", "WARNING")]
        self.driver.quit()
        shutil.rmtree(self.driver.profile, ignore_errors=True)
        assert kind is not None or not problems, f"the browser's console has {problems}"

    def open(self, url):
        self.driver.get("about:blank")  # another part behind "#" alone would load nothing anew
        self.driver.get(url)

    def paste(self, url):
        """Over the address of the page that is there."""
        self.driver.get(url)

    def text(self, selector="body"):
        return self.driver.execute_script("return document.querySelector(arguments[0])?.innerText ?? ''", selector)

    def see(self, text, selector="body"):
        """Waits until it is to be read there."""
        remora.wait_for(lambda: f'"{text}" is not in {selector}, but:\n{self.text(selector)}', lambda: text in self.text(selector))

    def click(self, text, selector="a, button, summary"):
        """What is called that."""
        find = """return [...document.querySelectorAll(arguments[0])].find((element) => element.checkVisibility() &&
                  (element.innerText.trim() === arguments[1] || element.getAttribute('aria-label') === arguments[1]))"""

        def click():
            element = self.driver.execute_script(find, selector, text)
            if element is not None:
                element.click()
            return element is not None

        remora.wait_for(lambda: f'there is no "{text}" to click, but:\n{self.text()}', click)

    def rows(self, selector="table"):
        """The texts of a table's cells."""
        return self.driver.execute_script("return [...document.querySelectorAll(arguments[0] + ' tbody tr')].map((row) => [...row.children].map((cell) => cell.innerText))", selector)

    def run(self, script, *arguments):
        return self.driver.execute_script(script, *arguments)

    def go(self, place):
        """To another view in the same tab, as a link there would."""
        self.run("location.hash = arguments[0]", place)

    def see_rows(self, expected, selector="main", cells=slice(None)):
        """Waits until a table has these rows. cells: those of each row that are compared."""
        def found():
            return [row[cells] for row in self.rows(selector)]

        remora.wait_for(lambda: f"{selector} has not {expected}, but {found()}:\n{self.text()}", lambda: found() == expected)

    def is_in_view(self, selector):
        return self.run("const box = document.querySelector(arguments[0]).getBoundingClientRect();"
                        "return box.height > 0 && box.top >= 0 && box.bottom <= innerHeight", selector)

    def download(self, name):
        """Presses Download, and returns the data that the browser has saved under that name."""
        path = pathlib.Path(self.driver.profile, name)
        self.click("Download")
        remora.wait_for(lambda: f"{name} was not saved:\n{self.text()}", lambda: path.exists() and not list(path.parent.glob("*.crdownload")))
        data = path.read_bytes()
        path.unlink()
        return data

    def forgive(self, text):
        """The console must have only complaints with this text, such as the status of a request that was meant to fail."""
        others = [entry for entry in self.driver.get_log("browser") if entry["level"] in ("SEVERE", "WARNING") and text not in entry["message"]]
        assert not others, f"the browser's console has {others}"

    def save_picture(self, name):
        """Only if REMORA_PICTURES names a directory."""
        if "REMORA_PICTURES" in os.environ:
            self.driver.save_screenshot(os.path.join(os.environ["REMORA_PICTURES"], f"{name}.png"))
