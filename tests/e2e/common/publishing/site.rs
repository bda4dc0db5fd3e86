//! A web service to publish. It writes HTTP by hand, so that it can behave as real services do at their worst.

use std::io::{self, BufRead as _, BufReader, Read, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::Duration;

use parking_lot::Mutex;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocket};

/// Timeout for the site's next note: a browser on a busy machine takes long.
const NOTE_TIMEOUT: Duration = Duration::from_secs(180);
/// The sound file: ten minutes of silence at 8 kHz, with 8 bits a sample.
const SOUND_SAMPLES: u32 = 600 * 8_000;

/// The service. At some requests it tells the test a note, or waits until the test lets it go on.
pub(crate) struct Site {
    pub(crate) port: u16,
    notes: Receiver<String>,
    go_on: Sender<()>,
    /// The folder of the repositories below `/git`.
    pub(crate) repositories: tempfile::TempDir,
}

struct Shared {
    notes: Sender<String>,
    go_on: Mutex<Receiver<()>>,
    repositories: PathBuf,
}

/// A request whose body is still to be read.
struct Request<'a> {
    head: String,
    stream: &'a mut BufReader<TcpStream>,
}

impl Site {
    pub(crate) fn on_loopback() -> Self {
        Self::on(TcpListener::bind("127.0.0.1:0").expect("a port"))
    }

    pub(crate) fn on(listener: TcpListener) -> Self {
        let port = listener.local_addr().expect("an address").port();
        let ((noted, notes), (go_on, told)) = (mpsc::channel(), mpsc::channel());
        let repositories = tempfile::tempdir().expect("a directory");
        let shared = Arc::new(Shared {
            notes: noted,
            go_on: Mutex::new(told),
            repositories: repositories.path().into(),
        });
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let shared = Arc::clone(&shared);
                std::thread::spawn(move || {
                    println!(
                        "a connection of the site has ended: {:?}",
                        shared.serve(BufReader::new(stream))
                    );
                });
            }
        });
        Self { port, notes, go_on, repositories }
    }

    /// The value of `--offer` for this site.
    pub(crate) fn offer(&self, name: &str) -> String {
        format!("{name}={}", self.port)
    }

    pub(crate) fn note(&self) -> String {
        self.notes.recv_timeout(NOTE_TIMEOUT).expect("a note of the site")
    }

    pub(crate) fn go_on(&self) {
        self.go_on.send(()).expect("the site runs");
    }
}

impl Shared {
    /// Serves a connection until it fails, or a response ends it by an error.
    fn serve(&self, mut stream: BufReader<TcpStream>) -> io::Result<()> {
        for number in 1.. {
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                if stream.read_line(&mut head)? == 0 {
                    return Ok(());
                }
            }
            self.answer(&mut Request { head, stream: &mut stream }, number)?;
        }
        Ok(())
    }

    fn answer(&self, request: &mut Request<'_>, number: u32) -> io::Result<()> {
        let closed = Err(io::ErrorKind::ConnectionAborted.into());
        let target = request.head.split(' ').nth(1).unwrap_or_default().to_owned();
        match target.split_once('?').unwrap_or((&target, "")) {
            ("/page", _) => request.respond("200 OK\r\nContent-Type: text/html", include_bytes!("page.html")),
            ("/note", note) => self.tell(note).and(request.respond("200 OK", b"")),
            ("/upload", pause) => self.upload(request, pause == "pause"),
            ("/refuse", _) => request.respond("413 Too Large\r\nConnection: close", b"too large").and(closed),
            ("/events", _) => {
                request.send(
                    "HTTP/1.1 200 OK\r\nTrailer: X-Sum\r\nTransfer-Encoding: chunked\r\n\r\n6\r\nfirst\n\r\n",
                )?;
                self.pause()?;
                request.send("5\r\nlast\n\r\n0\r\nX-Sum: 2\r\n\r\n")
            }
            ("/cut", _) => {
                request.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n").and(closed)
            }
            ("/redirect", url) => request.respond(&format!("302 Found\r\nLocation: {url}"), b""),
            ("/upgrade", _) => request.respond("426 Upgrade Required\r\nUpgrade: websocket", b""),
            ("/coded", _) => {
                request.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n")
            }
            ("/once", _) if number > 1 => closed,
            ("/socket", _) => request.echo_messages(),
            ("/sound.wav", _) => self.sound(request),
            (path, query) if path.starts_with("/git/") => self.git(request, &path["/git".len()..], query),
            _ => request.respond(&format!("200 OK\r\nX-Request: {number}"), request.head.clone().as_bytes()),
        }
    }

    fn tell(&self, note: &str) -> io::Result<()> {
        self.notes.send(note.to_owned()).map_err(io::Error::other)
    }

    fn pause(&self) -> io::Result<()> {
        self.tell("paused")?;
        self.go_on.lock().recv().map_err(io::Error::other)
    }

    /// Answers with the body's length and checksum.
    fn upload(&self, request: &mut Request<'_>, mut pauses: bool) -> io::Result<()> {
        let mut digest = sha2::Sha256::default();
        let len = request.read_body(|piece| {
            sha2::Digest::update(&mut digest, piece);
            if std::mem::take(&mut pauses) { self.pause() } else { Ok(()) }
        })?;
        let sum = data_encoding::HEXLOWER.encode(&sha2::Digest::finalize(digest));
        request.respond("200 OK", format!("{len}-{sum}").as_bytes())
    }

    fn sound(&self, request: &mut Request<'_>) -> io::Result<()> {
        let format = [16, 1 | 1 << 16, 8_000, 8_000, 1 | 8 << 16].map(u32::to_le_bytes).concat();
        let (riff_len, data_len) = ((SOUND_SAMPLES + 36).to_le_bytes(), SOUND_SAMPLES.to_le_bytes());
        let samples = vec![128; SOUND_SAMPLES as usize];
        let file = [b"RIFF", &riff_len[..], b"WAVEfmt ", &format, b"data", &data_len, &samples].concat();
        let start = request
            .header("range")
            .and_then(|range| range.strip_prefix("bytes=")?.split('-').next()?.parse().ok());
        let (start, len) = (start.unwrap_or(0), file.len());
        let range = format!("Accept-Ranges: bytes\r\nContent-Range: bytes {start}-{}/{len}", len - 1);
        request.respond(&format!("206 Partial Content\r\nContent-Type: audio/wav\r\n{range}"), &file[start..])
    }

    /// Runs git's own CGI program.
    fn git(&self, request: &mut Request<'_>, path: &str, query: &str) -> io::Result<()> {
        let mut git = Command::new("git");
        git.arg("http-backend").env("GIT_PROJECT_ROOT", &self.repositories).env("GIT_HTTP_EXPORT_ALL", "1");
        git.env("PATH_INFO", path).env("QUERY_STRING", query).env("REMOTE_USER", "visitor");
        git.env("REQUEST_METHOD", request.head.split(' ').next().unwrap_or_default());
        for (variable, header) in
            [("CONTENT_TYPE", "content-type"), ("HTTP_CONTENT_ENCODING", "content-encoding")]
        {
            git.env(variable, request.header(header).unwrap_or_default());
        }
        let mut git = git.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let mut input = git.stdin.take().expect("a pipe");
        request.read_body(|piece| input.write_all(piece))?;
        drop(input);
        let output = git.wait_with_output()?.stdout;
        let end = output.windows(4).position(|window| window == b"\r\n\r\n").expect("a head");
        request.respond(&format!("200 OK\r\n{}", String::from_utf8_lossy(&output[..end])), &output[end + 4..])
    }
}

impl Request<'_> {
    fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.head.lines().filter_map(|line| line.split_once(": "));
        headers.find(|(own, _)| own.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }

    fn send(&mut self, text: &str) -> io::Result<()> {
        self.stream.get_mut().write_all(text.as_bytes())
    }

    /// `head` is the status, and further header lines.
    fn respond(&mut self, head: &str, body: &[u8]) -> io::Result<()> {
        let head = format!("HTTP/1.1 {head}\r\nContent-Length: {}\r\n\r\n", body.len());
        self.stream.get_mut().write_all(&[head.as_bytes(), body].concat())
    }

    /// Gives each piece of the body to `take`, and returns the length.
    fn read_body(&mut self, mut take: impl FnMut(&[u8]) -> io::Result<()>) -> io::Result<u64> {
        if self.header("expect").is_some() {
            self.send("HTTP/1.1 100 Continue\r\n\r\n")?;
        }
        let (is_chunked, mut total) = (self.header("transfer-encoding").is_some(), 0);
        let mut len = self.header("content-length").map_or(0, |len| len.parse().expect("a length"));
        let mut buffer = vec![0; 1 << 16];
        loop {
            if is_chunked {
                let mut line = String::new();
                self.stream.read_line(&mut line)?;
                len = u64::from_str_radix(line.trim(), 16).map_err(io::Error::other)?;
            }
            let mut rest = self.stream.by_ref().take(len);
            while let count @ 1.. = rest.read(&mut buffer)? {
                take(&buffer[..count])?;
                total += count as u64;
            }
            if !is_chunked || self.stream.skip_until(b'\n')? == 0 || len == 0 {
                return Ok(total);
            }
        }
    }

    fn echo_messages(&mut self) -> io::Result<()> {
        let accept = derive_accept_key(self.header("sec-websocket-key").unwrap_or_default().as_bytes());
        self.send(&format!(
            "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: {accept}\r\n\r\n"
        ))?;
        let mut socket = WebSocket::from_raw_socket(self.stream.get_mut(), Role::Server, None);
        loop {
            let message = socket.read().map_err(io::Error::other)?;
            socket.send(message).map_err(io::Error::other)?;
        }
    }
}
