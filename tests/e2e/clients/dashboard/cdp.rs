//! Drives a browser by Chromium's DevTools protocol over a WebSocket, with the few commands that these tests need.

use std::collections::BTreeSet;
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use data_encoding::BASE64;
use meetpoint_lab::{Host, Process};
use meetpoint_test_support::poll::poll;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::tungstenite::{Message, WebSocket, client::client_with_config};

/// The timeout for each step in a browser. On an overloaded machine, a single click in the OpenAPI UI
/// can take more than 90 seconds.
const BROWSER_TIMEOUT: Duration = Duration::from_secs(240);
/// Pause between two checks of a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(40);
/// Attempts to hit an element with the mouse.
const MAX_CLICKS: usize = 3;
/// Limit for a WebSocket message: enough for the screenshot of a large page.
const MAX_MESSAGE_BYTES: usize = 64 * 1024 * 1024;

/// A page in a browser of its own, with an empty profile. Dropping it ends the browser.
pub(super) struct Page {
    socket: WebSocket<TcpStream>,
    session: Option<String>,
    calls: u64,
    /// The problems that the browser has reported for the page.
    pub(super) complaints: Vec<String>,
    /// The URLs of the page's requests.
    pub(super) asked: BTreeSet<String>,
    /// Bytes received for finished requests, headers included.
    pub(super) received: u64,
    _process: Process,
    _profile: TempDir,
}

impl Page {
    pub(super) fn open() -> Self {
        Self::start(Command::new("chromium"), |port| TcpStream::connect(("127.0.0.1", port)))
    }

    /// Opens a browser on a host of the lab. It accepts any certificate for HTTPS, but not for TURN.
    pub(super) fn open_on(host: &Host) -> Self {
        let connect = |port| host.run_in(|| TcpStream::connect(("127.0.0.1", port))).expect("the host");
        let mut page = Self::start(host.command("chromium"), connect);
        page.call("Security.setIgnoreCertificateErrors", &json!({ "ignore": true }));
        page
    }

    fn start(mut command: Command, connect: impl FnOnce(u16) -> std::io::Result<TcpStream>) -> Self {
        let profile = tempfile::tempdir().expect("a directory");
        command.env("HOME", profile.path()).arg(format!("--user-data-dir={}", profile.path().display()));
        command.args([
            "--headless=new",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-dev-shm-usage",
            "--disable-quic",
        ]);
        command.args(["--no-first-run", "--disable-background-networking", "--disable-component-update"]);
        // The browser does not treat these names as loopback, so pages behave as if loaded from another machine.
        command.arg("--host-resolver-rules=MAP *.test 127.0.0.1");
        command.args(["--disable-sync", "--hide-scrollbars", "--remote-debugging-port=0", "about:blank"]);
        let process = Process::spawn("chromium", &mut command).expect("it starts");
        let (port, path) = endpoint(profile.path());
        let stream = connect(port).expect("the browser listens");
        stream.set_read_timeout(Some(BROWSER_TIMEOUT)).expect("a timeout");
        let config = WebSocketConfig::default()
            .max_message_size(Some(MAX_MESSAGE_BYTES))
            .max_frame_size(Some(MAX_MESSAGE_BYTES));
        let url = format!("ws://127.0.0.1:{port}{path}");
        let (socket, _) =
            client_with_config(url, stream, Some(config)).expect("the browser speaks WebSocket");
        let mut page = Self {
            socket,
            session: None,
            calls: 0,
            complaints: Vec::new(),
            asked: BTreeSet::new(),
            received: 0,
            _process: process,
            _profile: profile,
        };
        page.open_tab();
        page
    }

    /// Opens another tab of this browser, which is the page from then on.
    pub(super) fn open_tab(&mut self) {
        self.session = None;
        let target = self.call("Target.createTarget", &json!({ "url": "about:blank" }))["targetId"].clone();
        let session = self.call("Target.attachToTarget", &json!({ "targetId": target, "flatten": true }));
        self.session = Some(session["sessionId"].as_str().expect("a session").to_owned());
        for domain in ["Page", "Runtime", "Log", "Network"] {
            self.call(&format!("{domain}.enable"), &json!({}));
        }
        self.call("Performance.enable", &json!({ "timeDomain": "threadTicks" }));
    }

    /// Asks the browser for something and waits for the answer.
    pub(super) fn call(&mut self, method: &str, parameters: &Value) -> Value {
        self.try_call(method, parameters).unwrap_or_else(|error| panic!("{method}: {error}"))
    }

    /// Like [`Self::call`], but returns the browser's error: a page can't be asked while it navigates away.
    fn try_call(&mut self, method: &str, parameters: &Value) -> Result<Value, Value> {
        self.calls += 1;
        let id = self.calls;
        let mut message = json!({ "id": id, "method": method, "params": parameters });
        if let Some(session) = &self.session {
            message["sessionId"] = json!(session);
        }
        self.socket.send(Message::text(message.to_string())).expect("the browser is there");
        loop {
            let message = self.socket.read().unwrap_or_else(|error| panic!("{method}: {error}"));
            let Message::Text(text) = message else { continue };
            let mut message: Value = serde_json::from_str(&text).expect("JSON");
            if message["id"] != id {
                self.note(&message);
            } else if message["error"].is_null() {
                return Ok(message["result"].take());
            } else {
                return Err(message["error"].take());
            }
        }
    }

    fn note(&mut self, message: &Value) {
        let parameters = &message["params"];
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        match message["method"].as_str().unwrap_or_default() {
            "Runtime.consoleAPICalled"
                if ["error", "warning", "assert"].contains(&&*text(&parameters["type"])) =>
            {
                self.complaints.push(parameters["args"].to_string());
            }
            "Runtime.exceptionThrown" => self.complaints.push(parameters["exceptionDetails"].to_string()),
            "Log.entryAdded"
                if parameters["entry"]["level"] != "info" && parameters["entry"]["level"] != "verbose" =>
            {
                self.complaints.push(format!(
                    "{} {}",
                    text(&parameters["entry"]["text"]),
                    parameters["entry"]["url"]
                ));
            }
            "Network.requestWillBeSent" => {
                self.asked.insert(text(&parameters["request"]["url"]));
            }
            "Network.loadingFinished" => {
                self.received += parameters["encodedDataLength"].as_f64().unwrap_or(0.0) as u64;
            }
            _ => {}
        }
    }

    pub(super) fn go(&mut self, url: &str) {
        self.call("Page.navigate", &json!({ "url": url }));
    }

    /// Evaluates an expression, and awaits it if it is a promise.
    pub(super) fn eval(&mut self, expression: &str) -> Value {
        self.try_eval(expression).unwrap_or_else(|error| panic!("{expression:.200}: {error}"))
    }

    fn try_eval(&mut self, expression: &str) -> Result<Value, Value> {
        let parameters = json!({ "expression": expression, "awaitPromise": true, "returnByValue": true });
        let mut result = self.try_call("Runtime.evaluate", &parameters)?;
        match result["exceptionDetails"].take() {
            Value::Null => Ok(result["result"]["value"].take()),
            thrown => Err(thrown),
        }
    }

    /// Waits until an expression is true. An exception counts as false, and so does any expression while the page navigates away.
    pub(super) fn until(&mut self, expression: &str) {
        let start = Instant::now();
        let question = format!("Boolean({expression})");
        while self.try_eval(&question) != Ok(Value::Bool(true)) {
            if start.elapsed() > BROWSER_TIMEOUT {
                let text = self.eval("document.body.innerText");
                panic!("it never came to this: {expression}\n{:?}\n{text}", self.complaints);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Presses and releases a key.
    pub(super) fn press(&mut self, key: &str) {
        let (code, text) = match key {
            "Tab" => (9, None),
            "Enter" => (13, Some("\r")),
            "ArrowDown" => (40, None),
            "Escape" => (27, None),
            "Space" => (32, Some(" ")),
            "End" => (35, None),
            other => panic!("{other}"),
        };
        let name = if key == "Space" { " " } else { key };
        for kind in ["keyDown", "keyUp"] {
            let mut event = json!({ "type": kind, "key": name, "code": key, "windowsVirtualKeyCode": code });
            if let Some(text) = text.filter(|_| kind == "keyDown") {
                event["text"] = json!(text);
            }
            self.call("Input.dispatchKeyEvent", &event);
        }
    }

    /// Waits until an expression gives an element that nothing covers, and clicks it with the mouse.
    pub(super) fn click(&mut self, element: &str) {
        // Live updates may move or replace the element between the look and the click, so the page reports what was hit.
        let aim = format!(
            "(() => {{ const one = {element}; one.scrollIntoView({{ block: 'nearest' }}); const box = one.getBoundingClientRect(); \
             const [x, y] = [box.x + box.width / 2, box.y + box.height / 2]; window.aim = {{ x, y }}; window.hit = false; \
             window.aiming?.abort(); window.aiming = new AbortController(); \
             addEventListener('click', (event) => {{ window.hit = Boolean(({element})?.contains(event.target)); }}, \
             {{ capture: true, once: true, signal: aiming.signal }}); return one.contains(document.elementFromPoint(x, y)); }})()"
        );
        for _ in 0..MAX_CLICKS {
            self.until(&aim);
            let at = self.eval("aim");
            for kind in ["mousePressed", "mouseReleased"] {
                let event =
                    json!({ "type": kind, "x": at["x"], "y": at["y"], "button": "left", "clickCount": 1 });
                self.call("Input.dispatchMouseEvent", &event);
            }
            if self.eval("hit") == true {
                return;
            }
        }
        panic!("no click reaches {element}");
    }

    /// Types a text.
    pub(super) fn write(&mut self, text: &str) {
        self.call("Input.insertText", &json!({ "text": text }));
    }

    /// Emulates a window size (a mobile device if it is narrow) and a preferred colour scheme.
    pub(super) fn emulate(&mut self, (width, height): (u32, u32), theme: &str) {
        let size = json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 500 });
        self.call("Emulation.setDeviceMetricsOverride", &size);
        let features = json!({ "features": [{ "name": "prefers-color-scheme", "value": theme }] });
        self.call("Emulation.setEmulatedMedia", &features);
    }

    /// Processor time that the page's own thread has taken, in seconds.
    pub(super) fn busy_s(&mut self) -> f64 {
        let metrics = self.call("Performance.getMetrics", &json!({}));
        let mut metrics = metrics["metrics"].as_array().expect("a list").iter();
        let tasks = metrics.find(|metric| metric["name"] == "TaskDuration").expect("a measure");
        tasks["value"].as_f64().expect("a number")
    }

    /// Writes a screenshot to a file, and returns it in base64.
    pub(super) fn picture(&mut self, file: &Path) -> String {
        let mut shot = self.call("Page.captureScreenshot", &json!({ "format": "png" }));
        let Value::String(text) = shot["data"].take() else { panic!("no picture") };
        std::fs::write(file, BASE64.decode(text.as_bytes()).expect("base64"))
            .expect("the picture is written");
        text
    }
}

/// Waits for the DevTools port and path, which the browser writes to its profile.
fn endpoint(profile: &Path) -> (u16, String) {
    poll(BROWSER_TIMEOUT, POLL_INTERVAL, || {
        let text = std::fs::read_to_string(profile.join("DevToolsActivePort")).unwrap_or_default();
        let lines = text.split_once('\n');
        let endpoint = lines.and_then(|(port, path)| Some((port.parse().ok()?, path.trim().to_owned())));
        endpoint.ok_or_else(|| "the browser does not start".to_owned())
    })
}
