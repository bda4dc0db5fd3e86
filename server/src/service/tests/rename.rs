//! Names that the operator gives.

use super::*;

#[tokio::test]
async fn a_given_name_stays_with_the_key_and_frees_the_former_one() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let token = token(&service, None, None).await;
    let renamable = |request| AdmitRequest { renamable: true, ..request };
    let given =
        async |request| join(&service, NOW, request).await.unwrap().given_name.map(|name| name.to_string());
    let rename = async |key, name: &str| {
        let (id, name) = (bare(key, "a").node, name.parse().unwrap());
        let renamed = service.rename_node(NOW, &Actor::SERVER, CLUSTER, id, name).await;
        renamed.map_err(|error| error.problem_code().as_str())
    };
    assert_eq!(given(renamable(request(1, "laptop", &token))).await, None);
    assert_eq!(given(request(2, "old", &token)).await, None);
    for (key, name, expect) in [
        (1, "OLD.", Err("name_taken")),
        (2, "new", Err("not_renamable")),
        (3, "new", Err("unknown_node")),
        (1, "Laptop", Ok(())),
        (1, "work", Ok(())),
    ] {
        assert_eq!(rename(key, name).await, expect, "{key} {name}");
    }
    assert_eq!(given(request(3, "laptop", &token)).await, None);
    for request in [bare(1, "laptop"), request(1, "laptop", &token), bare(1, "work"), bare(1, "laptop")] {
        assert_eq!(given(renamable(request)).await.as_deref(), Some("work"));
    }
    assert_eq!(code(&service, NOW, request(4, "work", &token)).await.unwrap_err().0, Code::NameTaken);
    // A program that takes no given name, such as an earlier release, gets its own.
    assert_eq!(given(request(1, "own", &token)).await, None);
    assert_eq!(given(renamable(bare(1, "own"))).await, None);
}

/// Two nodes of one group of joins may take each other's names. The other servers get only the final rows.
#[tokio::test]
async fn names_that_change_places_in_one_transaction_are_replicated() {
    let (service, _dir) = service(EffectiveNetwork::Private).await;
    let token = token(&service, None, None).await;
    for (key, name) in [(1, "a"), (2, "b")] {
        join(&service, NOW, request(key, name, &token)).await.unwrap();
    }
    let swap = service.store.write::<(), StoreError, _>(|tx| {
        Box::pin(async move {
            for (from, to) in [("a", "c"), ("b", "a"), ("c", "b")] {
                sqlx::query("UPDATE nodes SET name = ? WHERE name = ?")
                    .bind(to)
                    .bind(from)
                    .execute(&mut **tx)
                    .await?;
            }
            Ok(())
        })
    });
    swap.await.unwrap();
    // The next write compares the registries.
    join(&service, NOW, bare(1, "b")).await.unwrap();
}
