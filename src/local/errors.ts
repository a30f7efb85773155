/**
 * Errors that prevent `hanse up` from starting a federation on this host.
 */
import { errorTable } from '#base'

export const localError = errorTable({
  UP_DATACENTERS: {
    status: 400,
    message: ({ value, reason }: { value: string; reason: string }) => `Invalid -datacenters "${value}": ${reason}`,
    hint: () => 'specify two or more names of lower-case letters, digits, - and _, primary first: -datacenters dc1,dc2',
  },
  UP_SERVERS: {
    status: 400,
    message: ({ value, limit }: { value: number; limit: number }) =>
      `Invalid -servers "${value}": a local datacenter must have 1 to ${limit} servers`,
    hint: () => 'use -servers 3 to tolerate the loss of one server',
  },
  UP_RESUME_DIFFERS: {
    status: 400,
    message: ({ path, held, asked }: { path: string; held: string; asked: string }) =>
      `Cannot resume "${path}": it contains the datacenters ${held}, but ${asked} were requested`,
    hint: () => 'omit -datacenters to resume, or choose another -data-dir',
  },
  UP_RESUME_SETTING: {
    status: 400,
    message: ({ path, flag, held, asked }: { path: string; flag: string; held: string; asked: string }) =>
      `Cannot resume "${path}": it was set up with -${flag}=${held}, but -${flag}=${asked} was requested`,
    hint: ({ flag }: { path: string; flag: string; held: string; asked: string }) =>
      `omit -${flag} to resume, or choose another -data-dir`,
  },
  UP_REFUSED: {
    status: 500,
    message: ({ path, statusCode, reason }: { path: string; statusCode: number; reason: string }) =>
      `PUT "${path}" failed with status ${statusCode}: ${reason}`,
    hint: () => 'the logs of all processes are in the data directory',
  },
  UP_PRIMARY_EMPTIED: {
    status: 409,
    message: ({ path, other }: { path: string; other: string }) =>
      `Cannot resume the primary in "${path}": its data is missing, but "${other}" may still have data`,
    hint: () =>
      'restore the data, or start over: choose another -data-dir, or delete the data directories of all datacenters',
  },
  UP_REVOKED: {
    status: 403,
    message: ({ path, reason }: { path: string; reason: string; remedy: string }) =>
      `Cannot resume with the token in "${path}": ${reason}`,
    hint: ({ remedy }: { path: string; reason: string; remedy: string }) => remedy,
  },
  UP_PLAN_UNREADABLE: {
    status: 500,
    message: ({ path, reason }: { path: string; reason: string }) => `Cannot resume from "${path}": ${reason}`,
    hint: ({ path }: { path: string; reason: string }) => `choose another -data-dir, or delete "${path}" to start over`,
  },
  UP_PORT_TAKEN: {
    status: 500,
    message: ({ port, use }: { port: number; use: string }) =>
      `Cannot listen on 127.0.0.1:${port} (${use}): the port is in use`,
    hint: () => 'stop the process that uses the port, or choose another -base-port',
  },
  UP_NO_FREE_PORT: {
    status: 500,
    message: ({ draws }: { draws: number }) =>
      `Failed to find a free port on 127.0.0.1: all ${draws} ports tried are in use`,
    hint: () => 'choose the ports explicitly with -base-port',
  },
  UP_PROCESS_ENDED: {
    status: 500,
    message: ({ name, how, log, lines }: { name: string; how: string; log: string; lines: readonly string[] }) =>
      `Process ${name} exited with ${how} (log: ${log})${lines.map((line) => `\n    ${line}`).join('')}`,
  },
  UP_TIMEOUT: {
    status: 500,
    message: ({ what, seconds, reason }: { what: string; seconds: number; reason: string }) =>
      `Timed out waiting for ${what} after ${seconds} s${reason === '' ? '' : `: ${reason}`}`,
    hint: () => 'the logs of all processes are in the data directory',
  },
})
