//! The page "Access" at a real server: rules, their explanation, issuers and lock-outs.

use super::operator::{CLUSTER, Operator};
use super::{has_browser, server, up};

const KEY: &str = "-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEA0WLqf0R5dt7evEVfEJ4ANWq91wlL0TbxltV9TrJYi/0=\n-----END PUBLIC KEY-----\n";
const RULES: &str = r#"{"rules": [ // "Ann", {only}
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
    admin.sees("main", "nas Online");
    admin.click("laptop");
    admin.click("Edit owner and tags");
    admin.fill("owner", "ann");
    admin.fill("tags", "eu ");
    admin.confirm("takes effect immediately", "nodes set laptop --clear --owner ann --tag 'eu '", "Save");
    admin.sees("section[aria-label=Details]", "Owner ann Tags eu");
    assert_eq!(admin.new_entries().len(), 1);
    edit_rules(&mut admin);
    admin.click("Source node");
    admin.page.write("laptop");
    admin.click("Destination node");
    admin.page.write("nas");
    admin.click("Check");
    admin.sees("main", "rules[0] (backups) allows laptop to reach nas: connect");
    change_issuers_and_users(&mut admin);
    admin.click("Remove all rules");
    admin.confirm("connect to each other", "rules remove", "Remove");
    admin.is_told("Access rules removed.", &["rules.remove default"]);
    // The cluster had no rules, and the first document had a mistake.
    admin.check_console(&[404, 422]);
}

fn edit_rules(admin: &mut Operator<'_>) {
    admin.click("Access");
    admin.click("Validate");
    admin.sees("#verdict", "Validation passed: 1 rule and 1 test");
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
    admin.is_told("Access rules saved.", &["rules.put default"]);
    assert_eq!(admin.get(&format!("{CLUSTER}/rules"))["rules"][0]["to"][1], "name:nas");

    // A new editor loads the comment from the server.
    admin.click("Nodes");
    admin.sees("main", "laptop owner:ann");
    admin.click("Access");
    admin.page.until(&format!("{EDITOR}.checkVisibility() && {EDITOR}.value.includes('only')"));
}

fn change_issuers_and_users(admin: &mut Operator<'_>) {
    admin.click("Add issuer");
    admin.fill("name", "app");
    admin.fill("keys", &KEY.replace("PUBLIC", "PRIVATE"));
    admin.page.until("!document.querySelector('dialog form').checkValidity()");
    admin.fill("keys", KEY);
    admin.fill("prefix", "app:");
    admin.click("Add");
    admin.is_told("Issuer app added.", &["issuer.put default/app"]);
    admin.sees("section[aria-label=Issuers]", "meetpoint:default EdDSA");

    admin.click("Add issuer");
    admin.fill("name", "app");
    admin.fill("keys", KEY);
    admin.click("Add");
    admin.is_told("Issuer app updated.", &["issuer.put default/app"]);
    assert_eq!(admin.get(&format!("{CLUSTER}/issuers"))["items"][0]["owner_prefix"], "app:");

    admin.click("Lock out user");
    admin.fill("user", "ann");
    admin.confirm("currently online: laptop", "users lock ann", "Lock out");
    admin.sees("section[aria-label='Locked-out users']", "ann");
    assert!(admin.new_entries().iter().any(|entry| entry == "user.lock default/ann"));
    admin.check_dialog("access");
    admin.click("Remove: app");
    admin.confirm("signed by this issuer will be rejected", "issuers remove app", "Remove");
    admin.is_told("Issuer app removed.", &["issuer.remove default/app"]);
    admin.sees("main", "No issuers yet");
    admin.click("Unlock: ann");
    admin.confirm("able to join again", "users unlock ann", "Unlock");
    admin.sees("main", "No users are locked out");
    assert!(admin.new_entries().iter().any(|entry| entry == "user.unlock default/ann"));
}
