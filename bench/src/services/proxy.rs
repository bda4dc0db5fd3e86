//! HAProxy in front of the workers, and clients with kept connections.

use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

use super::failed;
use crate::BenchError;

/// Timeout for HAProxy to answer, and for any one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// An HAProxy process that is killed on drop.
pub(super) struct Proxy {
    process: Child,
    pub(super) port: u16,
}

impl Drop for Proxy {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Proxy {
    /// Balances by the fewest connections, checks the workers twice a second, and repeats what got no answer.
    pub(super) async fn start(program: &Path, folder: &Path, workers: &[u16]) -> Result<Self, BenchError> {
        let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).and_then(|socket| socket.local_addr());
        let port = port.map_err(BenchError::io("a free port"))?.port();
        let servers: String = workers
            .iter()
            .map(|port| format!("  server w{port} 127.0.0.1:{port} check inter 500ms fall 2 rise 1\n"))
            .collect();
        let config = format!(
            "global\n  maxconn 4000\ndefaults\n  mode http\n  timeout connect 1s\n  timeout client 60s\n  timeout server 10s\n  \
             retries 3\n  option redispatch 1\n  retry-on all-retryable-errors\nfrontend calls\n  bind 127.0.0.1:{port}\n  \
             default_backend workers\nbackend workers\n  balance leastconn\n  option httpchk GET /health\n  http-reuse always\n{servers}"
        );
        let file = folder.join("haproxy.cfg");
        std::fs::write(&file, config).map_err(BenchError::io("HAProxy's configuration"))?;
        let mut command = Command::new(program);
        command.arg("-f").arg(&file).stdout(Stdio::null()).stderr(Stdio::null());
        let process = command.spawn().map_err(BenchError::io("HAProxy (Debian's package haproxy)"))?;
        let proxy = Self { process, port };
        let clients = Clients::new(port);
        let answers = async {
            while clients.get().await.is_err() {
                sleep(Duration::from_millis(50)).await;
            }
        };
        timeout(REQUEST_TIMEOUT, answers).await.map_err(|_| failed("HAProxy does not answer"))?;
        Ok(proxy)
    }

    pub(super) fn id(&self) -> u32 {
        self.process.id()
    }
}

/// As many connections as there are requests at the same time. They are kept.
pub(super) struct Clients {
    port: u16,
    idle: Mutex<Vec<TcpStream>>,
}

impl Clients {
    pub(super) fn new(port: u16) -> Self {
        Self { port, idle: Mutex::default() }
    }

    /// Asks for work, and waits for a 200.
    pub(super) async fn get(&self) -> Result<(), BenchError> {
        let known = self.idle.lock().await.pop();
        let mut stream = match known {
            Some(stream) => stream,
            None => TcpStream::connect((Ipv4Addr::LOCALHOST, self.port)).await.map_err(failed)?,
        };
        stream.set_nodelay(true).map_err(failed)?;
        let answered = timeout(REQUEST_TIMEOUT, ask(&mut stream)).await.map_err(|_| failed("no answer"))?;
        if !answered.map_err(failed)? {
            return Err(failed("an error"));
        }
        self.idle.lock().await.push(stream);
        Ok(())
    }
}

async fn ask(stream: &mut TcpStream) -> std::io::Result<bool> {
    stream.write_all(b"GET /work HTTP/1.1\r\nHost: workers\r\n\r\n").await?;
    let mut answer = Vec::with_capacity(128);
    while !answer.ends_with(b"\r\n\r\n") {
        if stream.read_buf(&mut answer).await? == 0 {
            return Ok(false);
        }
    }
    Ok(answer.starts_with(b"HTTP/1.1 200"))
}
