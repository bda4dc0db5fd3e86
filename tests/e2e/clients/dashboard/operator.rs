//! An operator at the dashboard of a real server: clicks buttons with the mouse, fills in dialogs, and checks what holds for every change.

use std::process::Command;

use meetpoint_test_support::binary::{Server, meetpoint};
use serde_json::{Value, json};

use super::cdp::Page;
use super::{DESKTOP, PHONE, check_access, check_width, pictures, token};

/// The path of the cluster `default`.
pub(super) const CLUSTER: &str = "/v1/clusters/default";

pub(super) struct Operator<'a> {
    pub(super) page: Page,
    server: &'a Server,
    /// The number of the last audit entry that was checked.
    audited: u64,
}

impl<'a> Operator<'a> {
    /// Signs in with the token in this file of the data directory.
    pub(super) fn sign_in(server: &'a Server, file: &str) -> Self {
        let mut operator = Self { page: Page::open(), server, audited: 0 };
        operator.page.emulate(DESKTOP, "light");
        operator.page.go(&format!("http://{}/", server.http));
        operator.page.click("document.querySelector('#token')");
        operator.page.write(&token(server, file));
        operator.page.press("Enter");
        operator.page.until("document.title === 'Overview · Meetpoint'");
        operator.new_entries();
        operator
    }

    /// Clicks the link or the button with this name: in the dialog, if one is open.
    pub(super) fn click(&mut self, name: &str) {
        self.page.click(&format!(
            "[...(document.querySelector('dialog') ?? document).querySelectorAll('a, button, label')]\
             .find((one) => one.checkVisibility() && (one.ariaLabel ?? one.innerText) === {name:?})"
        ));
    }

    /// Replaces the text of a dialog's field.
    pub(super) fn fill(&mut self, field: &str, text: &str) {
        let input = format!("document.querySelector('dialog [name={field}]')");
        self.page.click(&input);
        self.page.eval(&format!("{input}.select()"));
        self.page.write(text);
    }

    /// Waits until an element shows this text.
    pub(super) fn sees(&mut self, selector: &str, text: &str) {
        let shown = format!("document.querySelector({selector:?}).innerText.replace(/\\s+/g, ' ')");
        self.page.until(&format!("{shown}.includes({text:?})"));
    }

    pub(super) fn text(&mut self, selector: &str) -> String {
        let text = format!("document.querySelector({selector:?}).innerText");
        self.page.until(&text);
        self.page.eval(&text).as_str().expect("text").to_owned()
    }

    /// Checks that the dialog says what it will do, has changed nothing yet, and shows a real command. Then clicks `verb`.
    pub(super) fn confirm(&mut self, says: &str, command: &str, verb: &str) {
        self.sees("#effects", says);
        let line = self.text("dialog .command");
        assert_eq!(line, format!("meetpoint {command}"));
        self.check_command(command);
        // Dialogs without fields differ only in their words.
        if self.page.eval("document.querySelector('dialog input') !== null") == true {
            self.check_dialog(&command.split(' ').take(2).collect::<Vec<_>>().join("-"));
        }
        assert_eq!(self.new_entries(), [""; 0], "before the confirmation");
        self.click(verb);
    }

    /// Checks the dialog on a phone in the dark theme, and leaves a screenshot.
    pub(super) fn check_dialog(&mut self, name: &str) {
        self.page.emulate(PHONE, "dark");
        check_width(&mut self.page, name);
        check_access(&mut self.page, name);
        self.page.picture(&pictures().join(format!("dialog-{name}-phone-dark.png")));
        self.page.emulate(DESKTOP, "light");
    }

    /// Runs a command in a shell with the viewer token: it must get as far as the server's refusal of the change.
    fn check_command(&self, words: &str) {
        let mut shell = Command::new("sh");
        shell.arg("-c").arg(format!("exec \"$0\" {words}")).arg(meetpoint());
        shell.env("MEETPOINT_SERVER", format!("http://{}", self.server.http));
        let output = shell.env("MEETPOINT_ADMIN_TOKEN_FILE", self.server.data.join("viewer-token")).output();
        let complaint = String::from_utf8(output.expect("a shell").stderr).expect("text");
        assert!(complaint.contains("the viewer token is not permitted"), "{words}: {complaint}");
    }

    /// Waits for the report of a change, and checks its entries in the audit log, each as its action and target.
    pub(super) fn is_told(&mut self, notice: &str, entries: &[impl AsRef<str>]) {
        self.sees("#notice", notice);
        self.page.until("!document.querySelector('dialog')");
        assert_eq!(self.new_entries(), entries.iter().map(AsRef::as_ref).collect::<Vec<_>>());
    }

    /// Checks that the admin has created one join token and done nothing else, and returns its id.
    pub(super) fn created_token(&mut self) -> String {
        let entries = self.new_entries();
        let [entry] = &entries[..] else { panic!("{entries:?}") };
        entry.strip_prefix("join_token.create default/").expect("a token's entry").to_owned()
    }

    /// The admin's entries since the last call, each as its action and target.
    pub(super) fn new_entries(&mut self) -> Vec<String> {
        let page = self.get(&format!("/v1/audit?after={}", self.audited));
        let entries = page["items"].as_array().expect("a list");
        self.audited += entries.len() as u64;
        let own = entries.iter().filter(|entry| entry["actor"] == "admin");
        own.map(|entry| format!("{} {}", word(&entry["action"]), word(&entry["target"]))).collect()
    }

    pub(super) fn get(&self, path: &str) -> Value {
        let (status, body) = self.server.operate_here("GET", path, "");
        assert_eq!(status, 200, "{path}: {body}");
        body
    }

    /// The item of one of the cluster's lists that has this value in this member, or null.
    pub(super) fn find(&self, list: &str, member: &str, value: &str) -> Value {
        let page = self.get(&format!("{CLUSTER}/{list}"));
        let mut items = page["items"].as_array().expect("a list").iter();
        items.find(|item| item[member] == value).cloned().unwrap_or(json!(null))
    }

    /// Checks the console. Browsers log the answers with these statuses, which the test has caused.
    pub(super) fn check_console(&mut self, statuses: &[u16]) {
        let is_caused =
            |line: &str| statuses.iter().any(|status| line.contains(&format!("status of {status}")));
        self.page.complaints.retain(|complaint| !is_caused(complaint));
        assert_eq!(self.page.complaints, [""; 0], "the console");
    }
}

pub(super) fn word(value: &Value) -> String {
    value.as_str().expect("text").to_owned()
}
