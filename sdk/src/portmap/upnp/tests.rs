//! A model router on the loopback interface, and the texts that routers send.

use std::collections::{BTreeMap, VecDeque};

use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::*;

const NAME: &str = "urn:schemas-upnp-org:service:WANIPConnection:1";
const LEASE: Duration = Duration::from_secs(600);

/// A router with some services, of which each has a status and an external address.
#[derive(Default)]
struct Model {
    services: Vec<(&'static str, &'static str)>,
    /// The errors with which AddPortMapping is refused, in this order.
    refusals: VecDeque<u16>,
    /// Port, address and port of the node, and seconds, by the external port and the service that was asked.
    mappings: BTreeMap<(u16, usize), (String, u16, u32)>,
}

impl Model {
    fn description(&self) -> String {
        let service = |number: usize| {
            format!(
                "<service xmlns:dt=\"urn:schemas-microsoft-com:datatypes\"><serviceType dt:dt=\"string\">{NAME}</serviceType>\
                 <controlURL dt:dt=\"string\">/control/{number}</controlURL></service>"
            )
        };
        let services: String = (0..self.services.len()).map(service).collect();
        format!(
            "<?xml version=\"1.0\"?>\r\n<root><device><serviceList>{services}</serviceList></device></root>"
        )
    }

    /// Status and body of an answer.
    fn answer(&mut self, request: &str) -> (u16, String) {
        if request.starts_with("GET /description ") {
            return (200, self.description());
        }
        let number = request.strip_prefix("POST /control/").and_then(|rest| rest.get(..1)?.parse().ok());
        let number: usize = number.expect("a service's control URL");
        let (status, external) = self.services[number];
        let asked = xml::parse(request.split_once("\r\n\r\n").unwrap().1);
        let value = |name: &str| asked.text(name).unwrap_or_default().to_owned();
        let result = if request.contains("#GetStatusInfo\"") {
            format!("<NewConnectionStatus>{status}</NewConnectionStatus>")
        } else if request.contains("#GetExternalIPAddress\"") {
            format!("<NewExternalIPAddress>{external}</NewExternalIPAddress>")
        } else if request.contains("#GetSpecificPortMappingEntry\"") {
            if !self.mappings.contains_key(&(value("NewExternalPort").parse().unwrap(), number)) {
                return fault(714);
            }
            String::new()
        } else if request.contains("#AddPortMapping\"") {
            if let Some(code) = self.refusals.pop_front() {
                return fault(code);
            }
            let number_of = |name: &str| value(name).parse::<u32>().unwrap();
            let mapping = (
                value("NewInternalClient"),
                number_of("NewInternalPort") as u16,
                number_of("NewLeaseDuration"),
            );
            self.mappings.insert((number_of("NewExternalPort") as u16, number), mapping);
            String::new()
        } else {
            let external = value("NewExternalPort").parse().unwrap();
            self.mappings.remove(&(external, number)).expect("what is removed is there");
            String::new()
        };
        (200, format!("<s:Envelope><s:Body><u:Response>{result}</u:Response></s:Body></s:Envelope>"))
    }
}

fn fault(code: u16) -> (u16, String) {
    let error = format!("<u:errorCode x=\"1\">{code}</u:errorCode>");
    (500, format!("<s:Envelope><s:Body><s:Fault>{error}</s:Fault></s:Body></s:Envelope>"))
}

async fn read_request(stream: &mut TcpStream) -> String {
    let mut request = String::new();
    loop {
        let mut bytes = [0; 4_096];
        let len = stream.read(&mut bytes).await.unwrap();
        request.push_str(std::str::from_utf8(&bytes[..len]).unwrap());
        let Some((head, body)) = request.split_once("\r\n\r\n") else { continue };
        let expected = head.lines().find_map(|line| line.strip_prefix("Content-Length: "));
        if len == 0 || body.len() >= expected.map_or(0, |len| len.parse().unwrap()) {
            return request;
        }
    }
}

/// Runs the model, and gives where its description is.
async fn start(model: Model) -> (Arc<Mutex<Model>>, Location) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let place = Location { addr: listener.local_addr().unwrap(), path: "/description".to_owned() };
    let model = Arc::new(Mutex::new(model));
    let serving = Arc::clone(&model);
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let request = read_request(&mut stream).await;
            let (status, body) = serving.lock().answer(&request);
            let answer = format!("HTTP/1.0 {status} X\r\nContent-Length: {}\r\n\r\n{body}", body.len());
            stream.write_all(answer.as_bytes()).await.unwrap();
        }
    });
    (model, place)
}

#[tokio::test]
async fn the_connected_service_maps_the_port() {
    for (services, expect) in [
        (vec![("Connected", "20.0.0.1")], Some(0)),
        (vec![("Disconnected", "20.0.0.1"), ("Connected", "20.0.0.2")], Some(1)),
        (vec![("Connected", "0.0.0.0"), ("Up", "20.0.0.2")], Some(1)),
        // If none says that it is connected, the first that has an address.
        (vec![("", "0.0.0.0"), ("", "20.0.0.2"), ("", "20.0.0.3")], Some(1)),
        (vec![("Connected", "0.0.0.0")], None),
        (vec![], None),
    ] {
        let case = format!("{services:?}");
        let (model, place) = start(Model { services: services.clone(), ..Model::default() }).await;
        let router = Router::at(&Arc::default(), &place).await;
        let Some(expect) = expect else {
            assert!(matches!(router, Err(UpnpError::NotConnected | UpnpError::NoService)), "{case}");
            continue;
        };
        let lease = Lease::ask(router.unwrap(), 4_000, LEASE).await.unwrap();
        assert_eq!(lease.addr().to_string(), format!("{}:4000", services[expect].1), "{case}");
        let expect = BTreeMap::from([((4_000, expect), ("127.0.0.1".to_owned(), 4_000, 600))]);
        assert_eq!(model.lock().mappings, expect, "{case}");
        lease.remove().await.unwrap();
        assert!(model.lock().mappings.is_empty(), "{case}");
    }
}

#[tokio::test]
async fn a_restart_or_a_new_address_loses_the_mapping() {
    let (model, place) = start(Model { services: vec![("Connected", "20.0.0.1")], ..Model::default() }).await;
    let router = Router::at(&Arc::default(), &place).await.unwrap();
    let mut lease = Lease::ask(router, 4_000, LEASE).await.unwrap();
    assert!(!lease.is_lost().await);

    model.lock().mappings.clear();
    assert!(lease.is_lost().await);
    lease.renew().await.unwrap();
    assert!(!lease.is_lost().await);

    model.lock().services[0].1 = "20.0.0.2";
    assert!(lease.is_lost().await);
}

/// Each case: the errors that the router gives first, and whether the port is then the node's own and the lease permanent;
/// or the error that is left.
#[tokio::test]
async fn refused_mapping_is_retried_with_other_terms() {
    for (refusals, expect) in [
        (vec![], Ok((true, false))),
        (vec![718], Ok((false, false))),
        (vec![729, 501, 606], Ok((false, false))),
        (vec![725], Ok((true, true))),
        (vec![402], Ok((true, true))),
        (vec![718, 725], Ok((false, true))),
        (vec![718, 724], Ok((true, false))),
        // Nothing else to ask for.
        (vec![724], Err(724)),
        (vec![725, 725], Err(725)),
        (vec![727], Err(727)),
        (vec![728], Err(728)),
        (vec![718; 10], Err(718)),
    ] {
        let services = vec![("Connected", "20.0.0.1")];
        let (model, place) =
            start(Model { services, refusals: refusals.clone().into(), ..Model::default() }).await;
        let router = Router::at(&Arc::default(), &place).await.unwrap();
        let found = Lease::ask(router, 4_000, LEASE).await;
        let left = found.as_ref().err().map(|error| match error {
            UpnpError::Refused(code) => *code,
            other => panic!("{refusals:?}: {other}"),
        });
        assert_eq!(left, expect.err(), "{refusals:?}");
        let Ok((same_port, permanent)) = expect else { continue };
        let model = model.lock();
        let ((port, _), (_, internal, lease_s)) = model.mappings.first_key_value().unwrap();
        assert_eq!((*port == 4_000, *lease_s == 0, *internal), (same_port, permanent, 4_000), "{refusals:?}");
        assert_eq!(found.unwrap().addr().port(), *port);
    }
}

fn at(addr: &str, path: &str) -> Location {
    Location { addr: addr.parse().unwrap(), path: path.to_owned() }
}

#[test]
fn location_is_read_from_search_answers() {
    for (answer, expect) in [
        (
            "HTTP/1.1 200 OK\r\nLOCATION: http://10.0.0.1:5000/desc.xml\r\n\r\n",
            Some(at("10.0.0.1:5000", "/desc.xml")),
        ),
        ("HTTP/1.1 200 OK\r\nlocation:http://10.0.0.1/\r\n", Some(at("10.0.0.1:80", "/"))),
        ("Location: http://[fe80::1]:80/a?b", Some(at("[fe80::1]:80", "/a?b"))),
        ("LOCATION: https://10.0.0.1/", None),
        ("LOCATION: http://router/", None),
        ("LOCATION: http://10.0.0.1:99999/", None),
        ("LOCATION: http://10.0.0.1/a b", None),
        ("LOCATION: http://a@10.0.0.1/", None),
        ("ST: x\r\n", None),
        ("", None),
    ] {
        assert_eq!(location(answer), expect, "{answer}");
    }
}

#[test]
fn control_url_is_read_from_the_description() {
    let from = at("10.0.0.1:5000", "/desc.xml");
    let one = |name: &str, url: &str| {
        format!("<service><serviceType>{name}</serviceType><controlURL>{url}</controlURL></service>")
    };
    let other = one("urn:schemas-upnp-org:service:Layer3Forwarding:1", "/l3");
    let base = |url: &str| format!("<URLBase>{url}</URLBase>");
    for (description, expect) in [
        (format!("{other}{}", one(NAME, "/ctl?a&amp;b")), Some(at("10.0.0.1:5000", "/ctl?a&b"))),
        (one(NAME, "ctl"), Some(at("10.0.0.1:5000", "/ctl"))),
        (one(NAME, "http://10.0.0.1:6000/ctl"), Some(at("10.0.0.1:6000", "/ctl"))),
        (
            format!("{}{}", base("http://10.0.0.1:7000/"), one(NAME, "/ctl")),
            Some(at("10.0.0.1:7000", "/ctl")),
        ),
        (
            format!("{}{}", base("http://10.0.0.9:7000/"), one(NAME, "/ctl")),
            Some(at("10.0.0.1:5000", "/ctl")),
        ),
        // At another machine, and what is no such service.
        (one(NAME, "http://10.0.0.9:6000/ctl"), None),
        (one(NAME, "https://10.0.0.1/ctl"), None),
        (one(NAME, "/a\r\nb"), None),
        (one("urn:schemas-upnp-org:service:WANIPConnection:1\"><x", "/ctl"), None),
        (other, None),
        ("<service><serviceType>".to_owned(), None),
        (String::new(), None),
    ] {
        let found = services(&description, &from).into_iter().next();
        assert_eq!(found.map(|service| service.control), expect, "{description}");
    }
}
