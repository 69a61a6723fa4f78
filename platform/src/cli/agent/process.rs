//! The agent as a process of its own. It has the API, runs programs, and reports to the service manager.

use core::fmt::Display;

use midge::Instant;

use crate::api::dump::dump;
use crate::api::memory::Memory;
use crate::api::server::{ApiServer, DESCRIPTORS};
use crate::cli::Failure;
use crate::programs::{self, children::Children};
use crate::runtime::{Door, Driver, PROGRAM, Services, Settings, StartError};
use crate::services::locks::Locks;
use crate::services::messages::Messages;
use crate::sys::poll::Event;
use crate::sys::signals::Request;
use crate::sys::systemd::Manager;
use crate::sys::{helper, os};

struct Process<'p, 's> {
    services: &'p mut Services<'s>,
    api: &'p mut ApiServer<'s>,
    children: &'p mut Children<'s>,
    manager: Manager,
}

/// Runs the agent until it ends.
pub(super) fn run(settings: &Settings, memory: &mut Memory) -> Result<(), Failure> {
    let Memory { node, tables, buffers, outputs } = memory;
    let fail = |error: &dyn Display| Failure::failed(format_args!("{error}"));
    os::raise_descriptor_limit(DESCRIPTORS);
    // These large values stay where they are made. Each move would take more pages of the stack.
    let mut driver = Driver::open(settings, node, helper::fork, true);
    let driver = driver.as_mut().map_err(|error| fail(error))?;
    let mut services = Services::start(driver, tables);
    let services = services.as_mut().map_err(|error| fail(error))?;
    let mut api = ApiServer::new(driver, buffers);
    let api = api.as_mut().map_err(|error| fail(error))?;
    services.log_start(driver, api.path);
    let Settings { commands, publish_interval, environment, .. } = *settings;
    let programs = programs::Settings {
        commands,
        publish_interval,
        environment,
        api: api.path,
        token: PROGRAM,
    };
    let children = &mut Children::new(&programs, outputs);
    let mut process =
        Process { services, api, children, manager: Manager::new(settings.environment) };
    // SAFETY: the process has only one thread.
    unsafe { os::release_stack() };
    driver.run(&mut process).map_err(|error| fail(&error))?;
    if driver.is_interrupted {
        return Err(fail(&"interrupted; the other nodes may see this one as failed"));
    }
    Ok(())
}

impl Door for Process<'_, '_> {
    fn parts(&mut self) -> Option<(&mut Locks, &mut Messages)> {
        Some((self.services.locks, self.services.messages))
    }

    fn poll_timeout(&self, _: &Driver<'_>) -> Instant {
        let next = self.services.poll_timeout().min(self.api.poll_timeout());
        next.min(self.children.poll_timeout()).min(self.manager.poll_timeout())
    }

    fn handle_event(&mut self, event: &Event) {
        match event.token() {
            PROGRAM => self.children.handle_output(os::now()),
            _ => self.api.handle_event(event),
        }
    }

    fn handle_signal(&mut self, driver: &mut Driver<'_>, request: Request) {
        let Self { services, api, children, .. } = self;
        match request {
            Request::Child => {
                children.handle_ends(
                    os::now(),
                    services.discovery.seeds,
                    driver.node,
                    &mut services.claim,
                );
            }
            Request::Reload => services.reload(),
            _ => api.with_api(driver, services, &mut |api, _, _| dump(api)),
        }
    }

    fn run(&mut self, driver: &mut Driver<'_>) -> Result<(), StartError> {
        let Self { services, api, children, manager } = self;
        services.run(driver)?;
        if services.news.restart {
            children.abandon_claim();
        }
        api.counters.hooks = children.hook_stats();
        api.run(driver, services);
        let now = os::now();
        if services.discovery.wants_command(now) {
            children.ask_for_seeds();
        }
        children.advance(now, driver.node, &*services.events, &driver.poll);
        if driver.stopped_at.is_none() {
            children.call_claim_store(now, &driver.poll, driver.node, &mut services.claim);
        }
        manager.handle_timeout(now, driver.node);
        Ok(())
    }

    fn report(&mut self, driver: &mut Driver<'_>) {
        self.services.report(driver);
        self.api.wake(driver, self.services);
    }

    fn is_needed(&mut self, driver: &mut Driver<'_>) -> bool {
        self.services.stop(driver);
        self.api.wake(driver, self.services);
        self.children.stop(os::now(), &*self.services.events) || self.api.is_needed(driver)
    }
}
