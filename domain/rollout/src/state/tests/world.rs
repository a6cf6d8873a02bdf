//! A simulated service with its traffic and deployments, and the reports that members have of it.

use meridian_core::time::{DAY_MS, MINUTE_MS};

use super::simulation::Random;
use crate::observation::{Sighting, Usage};
use crate::seats::fingerprint;
use crate::state::{Delivery, Rollout};

/// What the new values do to a program.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Harm {
    None,
    /// After this time, which is the mean of an exponential distribution if `is_random`.
    Crash {
        after_ms: u64,
        is_random: bool,
    },
    Hang {
        after_ms: u64,
    },
    /// This share of the requests fails.
    Errors(f64),
}

/// What a supervisor does after a crash.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Restart {
    NewName,
    SameName,
    Never,
}

#[derive(Clone, Copy, Debug)]
pub struct Service {
    pub size: u64,
    pub harm: Harm,
    pub restart: Restart,
    pub startup_ms: u64,
    /// The requests per second of an average instance; zero if programs do not count them.
    pub rate: f64,
    pub error_rate: f64,
    /// The traffic of all instances swings by half with this period.
    pub wave_ms: u64,
    /// Whether a stopped program removes its report.
    pub says_goodbye: bool,
    /// Whether `meridian run` reports a crash.
    pub reports_exit: bool,
}

struct Program {
    sighting: Sighting,
    /// The last report, if a member has it.
    report: Option<Sighting>,
    started_ms: u64,
    /// When a deployment stops it.
    stop_ms: u64,
    harm_ms: u64,
    next_report_ms: u64,
    /// Until then it has no stream, because its member has failed.
    away_ms: u64,
    is_running: bool,
    /// Whether it exits with success at `stop_ms`.
    is_job: bool,
    traffic: f64,
    noise: f64,
    error_rate: f64,
    /// The expected requests and errors since its last report.
    pending: (f64, f64),
}

pub struct World {
    service: Service,
    random: Random,
    programs: Vec<Program>,
    names: u64,
    /// The programs that the change has crashed, and that nothing replaces.
    dead: u64,
    /// The ids of the jobs that have exited.
    pub ended: Vec<u64>,
}

impl World {
    /// A service that has run for up to an hour.
    pub fn new(service: Service, random: Random, now_ms: u64) -> Self {
        let mut world =
            Self { service, random, programs: vec![], names: 0, dead: 0, ended: vec![] };
        for _ in 0..service.size {
            let age_ms = world.random.below(MINUTE_MS);
            let run_ms = 2 * MINUTE_MS + world.random.below(60 * MINUTE_MS);
            let mut program = world.program(None, now_ms - age_ms - run_ms);
            program.work(&service, 1.0, run_ms);
            program.send(&mut world.random, now_ms - age_ms, MINUTE_MS);
            program.work(&service, 1.0, age_ms);
            world.programs.push(program);
        }
        world
    }

    fn program(&mut self, name: Option<Box<str>>, started_ms: u64) -> Program {
        self.names += 1;
        let name = name.unwrap_or_else(|| format!("web-{}", self.names).into());
        let random = &mut self.random;
        let is_idle = self.service.size >= 8 && random.below(20) == 0;
        let host = if random.below(30) == 0 { 5.0 } else { random.between(0.5, 2.0) };
        Program {
            sighting: Sighting {
                id: fingerprint("shop", &name),
                name,
                takes_part: true,
                began_ms: Some(started_ms),
                content: vec![(None, 0)],
                ..Sighting::default()
            },
            report: None,
            started_ms,
            stop_ms: u64::MAX,
            harm_ms: u64::MAX,
            next_report_ms: started_ms,
            away_ms: 0,
            is_running: true,
            is_job: false,
            traffic: if is_idle { 0.0 } else { random.between(0.1, 3.0) },
            noise: 1.0,
            error_rate: self.service.error_rate * host,
            pending: (0.0, 0.0),
        }
    }

    /// Schedules the replacement of all programs, one batch after the other. Returns its end.
    pub fn deploy(&mut self, now_ms: u64) -> u64 {
        let Service { size, startup_ms, restart, .. } = self.service;
        let batch = self.random.pick(&[size / 20, size / 10, size / 4, size]).max(1);
        let pause_ms = startup_ms + self.random.below(20_000);
        let keeps_names = restart == Restart::SameName;
        let has_surge = !keeps_names && self.random.below(2) == 0;
        let mut order: Vec<usize> = (0..self.programs.len()).collect();
        order.retain(|at| self.programs[*at].is_running && !self.programs[*at].is_job);
        if self.random.below(2) == 0 {
            order.sort_by_cached_key(|_| self.random.below(u64::MAX));
        }

        let mut end_ms = now_ms;
        for (number, at) in (0..).zip(order) {
            let batch_ms = now_ms + number / batch * pause_ms;
            end_ms = batch_ms + startup_ms;
            let name = keeps_names.then(|| self.programs[at].sighting.name.clone());
            self.programs[at].stop_ms = if has_surge { end_ms + 2_000 } else { batch_ms };
            let next = self.program(name, end_ms);
            self.programs.push(next);
        }
        end_ms
    }

    pub fn add(&mut self, count: u64, now_ms: u64) {
        let added: Vec<Program> = (0..count).map(|_| self.program(None, now_ms)).collect();
        self.programs.extend(added);
    }

    /// Starts a program with a new name that runs for half a minute.
    pub fn start_job(&mut self, now_ms: u64) {
        let mut job = self.program(None, now_ms);
        (job.is_job, job.stop_ms) = (true, now_ms + 32_000);
        job.send(&mut self.random, now_ms, 10_000);
        self.programs.push(job);
    }

    /// Adds or removes up to a third of the programs, as an autoscaler does.
    pub fn scale(&mut self, now_ms: u64) {
        let count = 1 + self.random.below(self.service.size / 3);
        if self.random.below(2) == 0 {
            self.add(count, now_ms);
        } else {
            let newest = self.programs.iter_mut().rev().filter(|it| it.is_running);
            newest.take(count as usize).for_each(|program| program.stop_ms = now_ms);
        }
    }

    /// A member fails with a third of the streams and reports.
    pub fn lose_member(&mut self, now_ms: u64) {
        for program in &mut self.programs {
            if self.random.below(3) == 0 {
                program.report = None;
                program.away_ms = now_ms + self.random.below(15_000);
                program.next_report_ms = program.away_ms;
            }
        }
    }

    /// Lets some time pass, until `now_ms`.
    pub fn run(&mut self, rollout: &Rollout, tick_ms: u64, now_ms: u64) {
        let service = self.service;
        let wave =
            1.0 + (now_ms as f64 / service.wave_ms as f64 * std::f64::consts::TAU).sin() / 2.0;
        let (mut crashed, mut started) = (vec![], vec![]);
        for program in &mut self.programs {
            if !program.is_running || now_ms < program.started_ms {
                continue;
            }
            if now_ms >= program.stop_ms {
                program.is_running = false;
                program.report.take_if(|_| service.says_goodbye || program.is_job);
                self.ended.extend(program.is_job.then_some(program.sighting.id));
                continue;
            }
            if program.started_ms + tick_ms > now_ms {
                started.push((program.sighting.id, program.started_ms));
            }

            let is_hung = matches!(service.harm, Harm::Hang { .. }) && now_ms > program.harm_ms;
            if !is_hung {
                program.work(&service, wave, tick_ms);
            }
            if now_ms < program.away_ms {
                continue;
            }
            program.follow(rollout, service.harm, &mut self.random, now_ms);

            // Programs also crash for other reasons, once a day.
            let is_harmed = matches!(service.harm, Harm::Crash { .. }) && now_ms >= program.harm_ms;
            if is_harmed || self.random.below(DAY_MS / tick_ms) == 0 {
                program.is_running = false;
                let is_replaced = service.restart != Restart::Never || program.stop_ms < u64::MAX;
                self.dead += u64::from(is_harmed && !is_replaced);
                if service.reports_exit {
                    program.sighting.usage.has_exited = true;
                    program.send(&mut self.random, now_ms, 0);
                }
                crashed
                    .extend((program.stop_ms == u64::MAX).then(|| program.sighting.name.clone()));
            } else if now_ms >= program.next_report_ms {
                program.send(&mut self.random, now_ms, 10_000);
            }
        }

        for name in crashed.into_iter().filter(|_| service.restart != Restart::Never) {
            let name = (service.restart == Restart::SameName).then_some(name);
            let next = self.program(name, now_ms + service.startup_ms);
            self.programs.push(next);
        }
        // The next program with a name replaces its report. Others expire.
        self.programs.retain(|it| {
            let is_replaced =
                |(id, at_ms): &(u64, u64)| *id == it.sighting.id && it.started_ms < *at_ms;
            let is_kept =
                it.report.as_ref().is_some_and(|it| it.reported_ms + 15 * MINUTE_MS > now_ms);
            it.is_running || is_kept && !started.iter().any(is_replaced)
        });
    }

    /// The programs that the service lacks because the change has crashed or stalled them.
    pub fn victims(&self, now_ms: u64) -> u64 {
        let hung = self.programs.iter().filter(|it| it.is_running && it.harm_ms < now_ms);
        self.dead + hung.count() as u64
    }

    /// What the members know.
    pub fn sightings(&self, now_ms: u64) -> Vec<Sighting> {
        let each = self.programs.iter().filter_map(|program| {
            let is_connected = program.is_running && now_ms >= program.away_ms;
            Some(Sighting { is_connected, ..program.report.clone()? })
        });
        each.collect()
    }
}

impl Program {
    fn work(&mut self, service: &Service, wave: f64, ms: u64) {
        let requests = service.rate * self.traffic * self.noise * wave * ms as f64 / 1_000.0;
        let added = match service.harm {
            Harm::Errors(share) if self.sighting.usage.is_applied => share,
            _ => 0.0,
        };
        self.pending.0 += requests;
        self.pending.1 += requests * (self.error_rate + added);
    }

    /// Takes the values that the rollout gives it. A program that hangs does not recover.
    fn follow(&mut self, rollout: &Rollout, harm: Harm, random: &mut Random, now_ms: u64) {
        let sighting = &mut self.sighting;
        let is_applied = rollout.delivery(&sighting.name, &sighting.target) != Delivery::Committed;
        if is_applied == sighting.usage.is_applied {
            return;
        }
        sighting.usage = Usage { is_applied, ..Usage::default() };
        (sighting.content, sighting.began_ms) = (vec![(None, i64::from(is_applied))], Some(now_ms));
        self.next_report_ms = now_ms;
        self.harm_ms = match harm {
            _ if self.harm_ms <= now_ms => self.harm_ms,
            Harm::Crash { after_ms, is_random: true } if is_applied => {
                now_ms + (-random.fraction().ln() * after_ms as f64) as u64
            }
            Harm::Crash { after_ms, .. } | Harm::Hang { after_ms } if is_applied => {
                now_ms + after_ms
            }
            _ => u64::MAX,
        };
    }

    fn send(&mut self, random: &mut Random, now_ms: u64, interval_ms: u64) {
        let (requests, errors) = std::mem::take(&mut self.pending);
        let requests = random.poisson(requests);
        self.sighting.requests += requests;
        self.sighting.errors += random.poisson(errors).min(requests);
        self.sighting.reported_ms = now_ms;
        self.report = Some(self.sighting.clone());
        self.next_report_ms = now_ms + interval_ms;
        if random.below(3) == 0 {
            self.noise = random.between(0.6, 1.6);
        }
    }
}
