//! Manages the Windows service.
//!
//! The service runs as `LocalSystem`, so its executable and settings are stored in `Program Files`,
//! which only administrators can modify.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use meetpoint_io::file::remove_if_exists;
use parking_lot::Mutex;
use windows_service::service::{
    Service, ServiceAccess, ServiceAction, ServiceActionType, ServiceControl, ServiceControlAccept,
    ServiceErrorControl, ServiceExitCode, ServiceFailureActions, ServiceFailureResetPeriod, ServiceInfo,
    ServiceStartType, ServiceState, ServiceStatus, ServiceType, UserEventCode,
};
use windows_service::service_control_handler::{self, ServiceControlHandlerResult, ServiceStatusHandle};
use windows_service::service_manager::{ServiceManager, ServiceManagerAccess};
use windows_service::{Error, define_windows_service, service_dispatcher};

use super::settings::{self, Settings};
use super::{DESCRIPTION, FLAG, Manager, NAME, POLL_INTERVAL};
use crate::exit::Failure;
use crate::log::LogFormat;
use crate::os::program;
use crate::os::signals;

const ERROR_ACCESS_DENIED: i32 = 5;
const ERROR_SERVICE_ALREADY_RUNNING: i32 = 1056;
const ERROR_SERVICE_DOES_NOT_EXIST: i32 = 1060;
/// The control code that lets the service end as if it had failed. Codes from 128 on are a program's own.
const RESTART_CONTROL: u32 = 128;
/// Timeout for the service to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// Delay before Windows starts a failed service again.
const RESTART_DELAY: Duration = Duration::from_secs(2);

/// The command of this process, until the service's thread takes it.
static COMMAND: Mutex<Option<Box<dyn FnOnce() -> ExitCode + Send>>> = Mutex::new(None);
/// The handle by which this process reports its state.
static STATUS: OnceLock<ServiceStatusHandle> = OnceLock::new();

struct Services {
    folder: PathBuf,
}

pub(super) fn manager(folder: PathBuf) -> Result<Box<dyn Manager + Send>, Failure> {
    Ok(Box::new(Services { folder }))
}

/// Only systemd runs a seed as a service.
pub(super) fn seed_manager(_: PathBuf) -> Option<Box<dyn Manager + Send>> {
    None
}

/// A file of the service.
fn file(name: &str) -> PathBuf {
    let programs = std::env::var_os("ProgramFiles").unwrap_or_else(|| r"C:\Program Files".into());
    Path::new(&programs).join("Meetpoint").join(name)
}

fn settings_file() -> PathBuf {
    file("up.json")
}

fn program_file() -> PathBuf {
    file("meetpoint.exe")
}

/// The service's copy of the program, if there is a service.
pub(crate) fn own_copy() -> Option<PathBuf> {
    settings_file().exists().then(program_file)
}

impl Manager for Services {
    fn is_running(&self) -> bool {
        let status =
            open(ServiceAccess::QUERY_STATUS).ok().flatten().and_then(|service| service.query_status().ok());
        status.is_some_and(|status| status.current_state != ServiceState::Stopped)
    }

    fn install(&self, program: &Path, words: Vec<String>) -> Result<(), Failure> {
        let access = ServiceManagerAccess::CONNECT | ServiceManagerAccess::CREATE_SERVICE;
        let manager = ServiceManager::local_computer(None::<&str>, access).map_err(failure)?;
        Settings { folder: self.folder.clone(), log: file("up.log"), words }.write(&settings_file())?;
        if !same_file::is_same_file(program, program_file()).unwrap_or(false) {
            let source = fs::File::open(program).map_err(Failure::failed)?;
            program::Replacement::write(&program_file(), source)?.commit()?;
        }
        start(&manager).map_err(failure)
    }

    fn has_words(&self, words: &[String]) -> bool {
        settings::has_words(&settings_file(), words)
    }

    fn replace_words(&self, _former: &[String], new: Vec<String>) -> Result<(), Failure> {
        settings::replace_words(&settings_file(), new)
    }

    fn uninstall(&self) -> Result<bool, Failure> {
        let Some(service) = open(ServiceAccess::ALL_ACCESS).map_err(failure)? else { return Ok(false) };
        stop(&service).and_then(|()| service.delete()).map_err(failure)?;
        remove_if_exists(&settings_file()).map(|()| true).map_err(Failure::failed)
    }

    fn log(&self) -> String {
        file("up.log").display().to_string()
    }
}

/// The service; `None` if there is none.
fn open(access: ServiceAccess) -> Result<Option<Service>, Error> {
    match ServiceManager::local_computer(None::<&str>, ServiceManagerAccess::CONNECT)?
        .open_service(NAME, access)
    {
        Err(Error::Winapi(error)) if error.raw_os_error() == Some(ERROR_SERVICE_DOES_NOT_EXIST) => Ok(None),
        service => service.map(Some),
    }
}

/// Creates the service or changes it, and starts it anew. A service that was deleted could not be created again at once.
fn start(manager: &ServiceManager) -> Result<(), Error> {
    let info = ServiceInfo {
        name: NAME.into(),
        display_name: "Meetpoint".into(),
        service_type: ServiceType::OWN_PROCESS,
        start_type: ServiceStartType::AutoStart,
        error_control: ServiceErrorControl::Normal,
        executable_path: program_file(),
        launch_arguments: vec![FLAG.into(), settings_file().into()],
        dependencies: Vec::new(),
        account_name: None,
        account_password: None,
    };
    let service = match open(ServiceAccess::ALL_ACCESS)? {
        Some(service) => service.change_config(&info).map(|()| service)?,
        None => manager.create_service(&info, ServiceAccess::ALL_ACCESS)?,
    };
    service.set_description(DESCRIPTION)?;
    // The last action applies to all further failures.
    let action = ServiceAction { action_type: ServiceActionType::Restart, delay: RESTART_DELAY };
    let reset_period = ServiceFailureResetPeriod::Never;
    service.update_failure_actions(ServiceFailureActions {
        reset_period,
        reboot_msg: None,
        command: None,
        actions: Some(vec![action]),
    })?;
    restart(&service)
}

/// Restarts the service. A running one is asked to exit with a failure, so that Windows restarts it even if
/// the exit cuts this command's SSH session.
fn restart(service: &Service) -> Result<(), Error> {
    let former = service.query_status()?;
    if former.current_state == ServiceState::Running {
        service.notify(
            UserEventCode::from_raw(RESTART_CONTROL)
                .map_err(|error| Error::ParseValue("control code", error))?,
        )?;
    }
    wait_until(|| match service.start::<&str>(&[]) {
        Err(Error::Winapi(error)) if error.raw_os_error() == Some(ERROR_SERVICE_ALREADY_RUNNING) => {
            Ok(service.query_status()?.process_id.is_some_and(|process| Some(process) != former.process_id))
        }
        started => started.map(|()| true),
    })
}

fn stop(service: &Service) -> Result<(), Error> {
    if service.query_status()?.current_state == ServiceState::Running {
        service.stop()?;
    }
    wait_until(|| Ok(service.query_status()?.current_state == ServiceState::Stopped))
}

fn wait_until(mut is_done: impl FnMut() -> Result<bool, Error>) -> Result<(), Error> {
    let deadline = Instant::now() + STOP_TIMEOUT;
    while !is_done()? {
        if Instant::now() > deadline {
            return Err(Error::Winapi(std::io::ErrorKind::TimedOut.into()));
        }
        sleep(POLL_INTERVAL);
    }
    Ok(())
}

fn failure(error: Error) -> Failure {
    match error {
        Error::Winapi(error) if error.raw_os_error() == Some(ERROR_ACCESS_DENIED) => Failure::failed(
            "managing services requires administrator privileges; open a terminal with \"Run as \
             administrator\" and try again",
        ),
        Error::Winapi(error) => Failure::failed(format!("failed to control service {NAME}: {error}")),
        error => Failure::failed(format!("failed to control service {NAME}: {error}")),
    }
}

/// Connects this process to the service manager, which runs the command on a thread of its own.
pub(super) fn host(run: Box<dyn FnOnce() -> ExitCode + Send>) -> ExitCode {
    *COMMAND.lock() = Some(run);
    match service_dispatcher::start(NAME, service_entry) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => failure(error).report(LogFormat::Text),
    }
}

define_windows_service!(service_entry, service_main);

fn service_main(_arguments: Vec<OsString>) {
    static IS_RESTARTING: AtomicBool = AtomicBool::new(false);
    let handler = |control| match control {
        ServiceControl::Stop | ServiceControl::Shutdown => {
            report(ServiceState::StopPending, ServiceControlAccept::empty());
            signals::stop_service();
            ServiceControlHandlerResult::NoError
        }
        ServiceControl::UserEvent(code) if code.to_raw() == RESTART_CONTROL => {
            IS_RESTARTING.store(true, Ordering::Relaxed);
            signals::stop_service();
            ServiceControlHandlerResult::NoError
        }
        ServiceControl::Interrogate => ServiceControlHandlerResult::NoError,
        _ => ServiceControlHandlerResult::NotImplemented,
    };
    let (Ok(manager), Some(run)) = (service_control_handler::register(NAME, handler), COMMAND.lock().take())
    else {
        std::process::exit(1)
    };
    STATUS.get_or_init(|| manager);
    report(ServiceState::Running, ServiceControlAccept::STOP | ServiceControlAccept::SHUTDOWN);
    if run() != ExitCode::SUCCESS || IS_RESTARTING.load(Ordering::Relaxed) {
        // Windows restarts a service whose process ends without reporting that it has stopped.
        std::process::exit(1);
    }
    report(ServiceState::Stopped, ServiceControlAccept::empty());
}

/// Tells the service manager the state of this process.
fn report(current_state: ServiceState, controls_accepted: ServiceControlAccept) {
    let is_pending = current_state == ServiceState::StopPending;
    let status = ServiceStatus {
        service_type: ServiceType::OWN_PROCESS,
        current_state,
        controls_accepted,
        exit_code: ServiceExitCode::NO_ERROR,
        checkpoint: u32::from(is_pending),
        wait_hint: if is_pending { STOP_TIMEOUT } else { Duration::ZERO },
        process_id: None,
    };
    if let Some(manager) = STATUS.get() {
        // If the manager can't be told, it ends this process.
        let _ = manager.set_service_status(status);
    }
}
