//! The page "Access" at a real server: rules, their explanation, issuers and lock-outs.

use super::operator::{CLUSTER, Operator};
use super::{has_browser, server, up};

const KEY: &str = "-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEA0WLqf0R5dt7evEVfEJ4ANWq91wlL0TbxltV9TrJYi/0=\n-----END PUBLIC KEY-----\n";
const RULES: &str = r#"{"rules": [
    {"name": "backups", "from": ["owner:ann"], "to": ["tag:db", "nas"], "allow": ["connect"]}]}"#;
const EDITOR: &str = "document.querySelector('main textarea')";

#[test]
fn an_admin_decides_who_may_reach_whom() {
    if !has_browser("an_admin_decides_who_may_reach_whom") {
        return;
    }
    let (server, _dir) = server();
    let offer = format!("web={}", server.http);
    let _nodes = ["laptop", "nas"].map(|name| up(&server, name, &server.join_token(), &["--offer", &offer]));
    let mut admin = Operator::sign_in(&server, "admin-token");
    admin.click("Nodes");
    admin.sees("main", "nas online");
    admin.click("laptop");
    admin.click("Owner and tags");
    admin.fill("owner", "ann");
    admin.fill("tags", "eu");
    admin.confirm("at once", "nodes set laptop --clear --owner ann --tag eu", "Set");
    admin.sees("section[aria-label=Profile]", "Owner ann Tags eu");
    assert_eq!(admin.new_entries().len(), 1);
    edit_rules(&mut admin);
    admin.click("From node");
    admin.page.write("laptop");
    admin.click("To node");
    admin.page.write("nas");
    admin.click("Explain");
    admin.sees("main", "rules[0] (backups) lets laptop reach nas: connect");
    change_issuers_and_users(&mut admin);
    admin.click("Remove the rules");
    admin.confirm("reach every other", "rules remove", "Remove");
    admin.is_told("The rules are removed.", &["rules.remove default"]);
    // The cluster had no rules, and the first document had a mistake.
    admin.check_console(&[404, 422]);
}

fn edit_rules(admin: &mut Operator<'_>) {
    admin.click("Access");
    admin.click("Check");
    admin.sees("#verdict", "valid, with 1 rule and 1 test");
    admin.page.click(EDITOR);
    admin.page.eval(&format!("{EDITOR}.select()"));
    admin.page.write(RULES);
    admin.click("Save");
    admin.sees("#verdict", "Line 2: rules[0].to[1]");
    // The mistake is selected, so typing replaces it.
    admin.page.write(r#""name:nas""#);
    // The text outlasts a visit to another page.
    admin.click("Nodes");
    admin.sees("main", "laptop owner:ann tag:eu");
    admin.click("Access");
    admin.click("Save");
    admin.sees("#effects", "will have 1 rule");
    assert_eq!(admin.new_entries(), [""; 0]);
    admin.click("Save");
    admin.is_told("The rules are saved.", &["rules.put default"]);
    assert_eq!(admin.get(&format!("{CLUSTER}/rules"))["rules"][0]["to"][1], "name:nas");
}

fn change_issuers_and_users(admin: &mut Operator<'_>) {
    admin.click("Add an issuer");
    admin.fill("name", "app");
    admin.fill("keys", &KEY.replace("PUBLIC", "PRIVATE"));
    admin.page.until("!document.querySelector('dialog form').checkValidity()");
    admin.fill("keys", KEY);
    admin.click("Add");
    admin.is_told("app is added.", &["issuer.put default/app"]);
    admin.sees("section[aria-label=Issuers]", "meetpoint:default EdDSA");
    admin.click("Lock out a user");
    admin.fill("user", "ann");
    admin.confirm("Connected now: laptop", "users lock ann", "Lock out");
    admin.sees("section[aria-label='Locked-out users']", "ann");
    assert!(admin.new_entries().iter().any(|entry| entry == "user.lock default/ann"));
    admin.check_dialog("access");
    admin.click("Remove: app");
    admin.confirm("passes are refused", "issuers remove app", "Remove");
    admin.is_told("app is removed.", &["issuer.remove default/app"]);
    admin.sees("main", "No backend may sign passes");
    admin.click("Unlock: ann");
    admin.confirm("can join again", "users unlock ann", "Unlock");
    admin.sees("main", "Nobody is locked out");
    assert!(admin.new_entries().iter().any(|entry| entry == "user.unlock default/ann"));
}
