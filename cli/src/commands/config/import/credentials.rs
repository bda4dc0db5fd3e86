//! Translates coturn's realm, shared secrets and static users.

use meetpoint_proto::shell;

use super::state::{Import, Section, validate};
use super::syntax::Line;

pub(super) fn translate(import: &mut Import) {
    if let Some(line) = import.take("realm") {
        import.set_checked(&line, "relay-realm", line.value.as_str());
    }

    let switch = import.take("use-auth-secret");
    let secrets = import.take_all("static-auth-secret");
    let users = import.take_all("user");
    let uses_secrets = switch.is_some() || !secrets.is_empty();

    match switch {
        Some(line) if secrets.is_empty() => import.reject(
            &line,
            "the file contains no usable static-auth-secret; add your application's secret to relay-secret",
        ),
        Some(line) => import.remark(Section::NotNeeded, &line, "relay-secret enables it"),
        None => {}
    }
    shared_secrets(import, &secrets);

    for line in &users {
        let advice = user_advice(&line.value);
        if uses_secrets {
            import.reject(line, format!("{advice} (coturn ignores this line if it uses a shared secret)"));
        } else {
            import.reject(line, advice);
        }
    }
    if !uses_secrets && users.is_empty() {
        import.note(
            "The file contains no credentials, and the relay always requires them. Set \
             relay-secret, or run `meetpoint relay users set NAME`.",
        );
    }
}

fn shared_secrets(import: &mut Import, lines: &[Line]) {
    let mut secrets: Vec<&str> = Vec::new();
    for line in lines {
        if line.value.trim().is_empty() {
            import.reject(line, "the secret is empty; add your application's secret to relay-secret");
            continue;
        }
        if secrets.contains(&line.value.as_str()) {
            import.remark(Section::NotNeeded, line, "an earlier line contains the same secret");
            continue;
        }

        secrets.push(&line.value);
        if let Err(reason) = validate("relay-secret", &secrets) {
            secrets.pop();
            import.reject(line, reason);
        }
    }
    import.set_list("relay-secret", secrets);
}

fn user_advice(account: &str) -> String {
    let Some((name, password)) = account.split_once(':') else {
        return "expected NAME:PASSWORD".to_owned();
    };

    let content = if password.trim_start().starts_with("0x") {
        "the original password (not this line's hashed key)"
    } else {
        "the password"
    };
    format!(
        "static users are stored in the registry; start the server, save {content} in FILE and run \
         `meetpoint relay users set {} --password-file FILE`",
        shell::word(name)
    )
}
