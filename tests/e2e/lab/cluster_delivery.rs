//! The delivery of the cluster layer's messages over slow links.
#![allow(clippy::unwrap_used, reason = "tests")]

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use bytes::Bytes;
use meetpoint::Node;
use meetpoint_cluster::{Cluster, Message, Priority, Received, State};
use meetpoint_lab::{Host, Lab, NatKind};
use meetpoint_test_support::binary::{STEP_TIMEOUT, Server};
use meetpoint_test_support::command::{limit_upload, succeeds};
use meetpoint_test_support::lab::lab_or_skip;
use tempfile::TempDir;
use tokio::runtime::Runtime;
use tokio::time::{sleep, timeout};

/// Two machines behind NATs, each of which uploads at 20 Mbit/s.
struct Sites {
    /// The threads of each runtime are on its machine.
    runtimes: [Runtime; 2],
    server: Server,
    hosts: [Host; 2],
    _data: TempDir,
    _lab: Lab,
}

impl Sites {
    fn build(test: &str) -> Option<Self> {
        let mut lab = lab_or_skip(test)?;
        let data = tempfile::tempdir().unwrap();
        let server = Server::on_the_internet(&lab, data.path(), &[]);
        let hosts = [(); 2].map(|()| lab.node(NatKind::PortRestricted).unwrap());

        let runtimes = hosts.each_ref().map(|host| {
            succeeds(&mut limit_upload(host, Some("20mbit")));
            host.run_in(|| Runtime::new().unwrap()).unwrap()
        });
        Some(Self { runtimes, server, hosts, _data: data, _lab: lab })
    }

    async fn start(&self, site: usize, name: &str) -> Cluster {
        let builder = Node::builder(self.server.url()).name(name).join_token(self.server.join_token());
        let started = self.runtimes[site].spawn(async move {
            let cluster = Cluster::start(builder.proxy("").start().await.unwrap()).unwrap();
            cluster.joined().await;
            cluster
        });
        started.await.unwrap()
    }

    async fn pair(&self) -> [Cluster; 2] {
        let members = [self.start(0, "ada").await, self.start(1, "bea").await];
        while members.iter().any(|member| member.alive().len() < 2) {
            sleep(STEP_TIMEOUT / 1_000).await;
        }
        members
    }

    fn run(&self, test: impl Future<Output = ()>) {
        self.runtimes[0].block_on(async { timeout(2 * STEP_TIMEOUT, test).await.unwrap() });
    }
}

#[test]
fn critical_requests_overtake_bulk_data_in_both_directions() {
    const BULK_MESSAGES: usize = 60;
    let Some(sites) = Sites::build("critical_requests_overtake_bulk_data_in_both_directions") else { return };

    sites.run(async {
        let [ada, bea] = sites.pair().await;
        let received = Arc::new(AtomicUsize::new(0));
        for member in [&ada, &bea] {
            let received = Arc::clone(&received);
            member.serve("bulk", move |_| std::future::ready(_ = received.fetch_add(1, Relaxed))).unwrap();
            member.serve("ping", async |request: Received| request.answer("pong")).unwrap();
        }

        let payload = Bytes::from(vec![0; 1 << 20]);
        for (from, to) in [(&ada, "bea"), (&bea, "ada")] {
            for _ in 0..BULK_MESSAGES / 2 {
                let from = from.clone();
                let message = Message::new("bulk", payload.clone());
                tokio::spawn(async move { from.send(to, message).await });
            }
        }
        while received.load(Relaxed) < 2 {
            sleep(STEP_TIMEOUT / 1_000).await;
        }

        for (from, to) in [(&ada, "bea"), (&bea, "ada")].repeat(3) {
            let ping = || Message::new("ping", "").priority(Priority::Critical);
            from.send(to, ping()).await.unwrap();
            assert_eq!(from.request_within(to, ping(), STEP_TIMEOUT).await.unwrap(), "pong");
        }
        assert!(received.load(Relaxed) < BULK_MESSAGES - 10, "the requests have waited for the bulk data");
    });
}

#[test]
fn bursts_on_a_topic_arrive_completely_in_both_directions() {
    const MESSAGES: usize = 1_000;
    let Some(sites) = Sites::build("bursts_on_a_topic_arrive_completely_in_both_directions") else { return };

    sites.run(async {
        let [ada, bea] = sites.pair().await;
        let burst = async |from: &Cluster, to: &Cluster| {
            let topic = from.node().name();
            let mut subscription = to.subscribe(topic).await.unwrap();
            let publishing = async {
                for _ in 0..MESSAGES {
                    from.publish(topic, vec![0; 20_000]).await.unwrap();
                }
            };
            let receiving = async {
                for _ in 0..MESSAGES {
                    subscription.next().await.unwrap();
                }
            };

            tokio::join!(publishing, receiving);
            assert_eq!(subscription.missed(), 0);
        };

        tokio::join!(burst(&ada, &bea), burst(&bea, &ada));
    });
}

#[test]
fn a_stop_delivers_the_result_of_the_last_call() {
    let Some(sites) = Sites::build("a_stop_delivers_the_result_of_the_last_call") else { return };

    sites.run(async {
        let ada = sites.start(0, "ada").await;
        let mut jobs = ada.receive("job").unwrap();
        let mut news = ada.subscribe("news").await.unwrap();
        let mut changes = ada.state().changes();
        let payload = Bytes::from(vec![0; 60_000]);

        let member = sites.start(1, "sends").await;
        member.try_send("ada", Message::new("job", payload.clone())).unwrap();
        let ((), job) = tokio::join!(member.stop(), jobs.next());
        assert_eq!(job.unwrap().from_name, "sends");

        let member = sites.start(1, "broadcasts").await;
        member.serve("job", async |_| ()).unwrap();
        let (_, job) = tokio::join!(member.broadcast(Message::new("job", payload.clone())), jobs.next());
        member.stop().await;
        assert_eq!(job.unwrap().from_name, "broadcasts");

        let member = sites.start(1, "publishes").await;
        member.publish("news", payload.clone()).await.unwrap();
        member.stop().await;
        assert_eq!(news.next().await.unwrap().payload, payload);

        let member = sites.start(1, "sets").await;
        member.state().set("key", payload.clone()).await.unwrap();
        member.stop().await;
        assert_eq!(changes.next().await.unwrap(), ("key".to_owned(), Some(payload.clone())));

        let member = sites.start(1, "deletes").await;
        assert_eq!(member.state().get("key"), Some(payload), "a new member has the state");
        member.state().delete("key").await.unwrap();
        member.stop().await;
        assert_eq!(changes.next().await.unwrap(), ("key".to_owned(), None));
    });
}

#[test]
fn a_stop_waits_for_a_long_transmission_but_not_for_a_stuck_program() {
    let Some(sites) = Sites::build("a_stop_waits_for_a_long_transmission") else { return };
    succeeds(&mut limit_upload(&sites.hosts[1], Some("500kbit")));

    sites.run(async {
        let [ada, bea] = sites.pair().await;
        let _unread = ada.receive("ignored").unwrap();
        let mut jobs = ada.receive("job").unwrap();
        let payload = Bytes::from(vec![0; 1 << 20]);

        bea.try_send("ada", Message::new("ignored", "")).unwrap();
        bea.try_send("ada", Message::new("job", payload.clone())).unwrap();
        let ((), job) = tokio::join!(bea.stop(), jobs.next());

        assert_eq!(job.unwrap().payload, payload);
    });
}

#[test]
fn publications_during_an_outage_are_delivered_or_counted() {
    // This exceeds the publisher's cache.
    const MESSAGES: u64 = 1_100;
    let Some(sites) = Sites::build("publications_during_an_outage_are_delivered_or_counted") else { return };
    let firewall = |command: &str| succeeds(sites.hosts[1].command("nft").arg(command));

    sites.run(async {
        let members = sites.pair().await;
        let mut subscriptions = Vec::new();
        for (member, other) in members.iter().zip(["bea", "ada"]) {
            subscriptions.push(member.subscribe(other).await.unwrap());
        }

        firewall(
            "table ip outage { chain inbound { type filter hook input priority 0; policy drop; }; \
             chain outbound { type filter hook output priority 0; policy drop; }; }",
        );
        while members.iter().any(|member| member.members().iter().all(|known| known.state != State::Dead)) {
            sleep(STEP_TIMEOUT / 1_000).await;
        }
        for member in &members {
            for _ in 0..MESSAGES {
                member.publish(member.node().name(), "news").await.unwrap();
            }
        }
        firewall("delete table ip outage");

        for mut subscription in subscriptions {
            let mut received = 0;
            while received + subscription.missed() < MESSAGES {
                received += u64::from(timeout(STEP_TIMEOUT / 1_000, subscription.next()).await.is_ok());
            }
            assert_eq!((received, subscription.missed()), (1_024, MESSAGES - 1_024));
        }
    });
}

#[test]
fn a_new_member_waits_for_the_state_on_a_slow_line() {
    const KEYS: usize = 100;
    let Some(sites) = Sites::build("a_new_member_waits_for_the_state_on_a_slow_line") else { return };
    succeeds(&mut limit_upload(&sites.hosts[0], Some("400kbit")));

    sites.run(async {
        let ada = sites.start(0, "ada").await;
        for key in 0..KEYS {
            ada.state().set(&key.to_string(), vec![0; 3_000]).await.unwrap();
        }

        let bea = sites.start(1, "bea").await;
        assert_eq!(bea.state().all().len(), KEYS);
    });
}
