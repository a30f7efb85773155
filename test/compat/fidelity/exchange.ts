/**
 * An exchange between a client and an application, and the comparison of its direct result with that of a mesh path.
 */
import { once } from 'node:events'
import type { Server } from 'node:net'
import { inspect } from 'node:util'
import type { TestBed } from '../../support/federation.ts'
import type { DifferenceId } from './differences.ts'

export const LOOPBACK = '127.0.0.1'
export const PATHS = ['sidecars', 'mesh gateways', 'API gateway'] as const
export type Path = (typeof PATHS)[number]

/** A server that is registered as a service, with a sidecar of its own. */
export interface Application {
  readonly name: string
  readonly protocol: 'http' | 'http2' | 'grpc' | 'tcp'
  /** Resolves once the server listens on that port of loopback. `bed.programs` stops the processes that it starts. */
  start(port: number, bed: TestBed): Promise<unknown>
}

type Value = string | number | boolean | undefined

/** What the client and the application saw. */
export type Observation = Readonly<Record<string, Value>>
/** Some fields of an observation. */
export type Expectation = Readonly<Record<string, Value | RegExp>>

/** A listed difference that an exchange shows. */
export interface Deviation {
  readonly row: DifferenceId
  /** Defaults to all. */
  readonly paths?: readonly Path[]
  /** The fields that differ, as the path shows them. */
  readonly sees: Expectation
  /** Whether the path may also behave like a direct call: because of a race, or with some versions of Envoy. */
  readonly isOptional?: boolean
}

export interface Exchange {
  readonly name: string
  readonly application: Application
  /** Calls the application at a port of loopback. All paths run at the same time. */
  run(port: number): Promise<Observation>
  /** What the direct call must show, so that an exchange cannot pass by failing everywhere. */
  readonly shows: Expectation
  readonly differs?: readonly Deviation[]
  /** Runs only in the long form. */
  readonly isLong?: boolean
  /** Runs one path at a time, and beside no other exchange of its application. */
  readonly isExclusive?: boolean
}

/** Returns an application for a server in the test's process. */
export const inProcess = (name: string, protocol: Application['protocol'], server: Server): Application => ({
  name,
  protocol,
  start: (port) => once(server.listen(port, LOOPBACK).unref(), 'listening'),
})

const fits = (value: Value, wanted: Value | RegExp) =>
  wanted instanceof RegExp ? wanted.test(String(value)) : value === wanted
const shown = (value: unknown) => inspect(value, { maxStringLength: 400, breakLength: Number.POSITIVE_INFINITY })

/** Lists the fields of a direct call that are not as the exchange says. */
export const directProblems = ({ shows }: Exchange, direct: Observation): string[] =>
  Object.entries(shows)
    .filter(([key, wanted]) => !fits(direct[key], wanted))
    .map(([key, wanted]) => `directly, ${key} is ${shown(direct[key])} instead of ${shown(wanted)}`)

/** Lists the fields that differ on a path without being listed, and the listed differences that it does not show. */
export function pathProblems({ differs = [] }: Exchange, path: Path, direct: Observation, seen: Observation): string[] {
  const listed = differs.filter(({ paths = PATHS }) => paths.includes(path))
  const changed = Object.keys({ ...direct, ...seen }).filter((key) => direct[key] !== seen[key])
  const explains = ({ sees }: Deviation, key: string) => key in sees && fits(seen[key], sees[key])
  return [
    ...changed
      .filter((key) => !listed.some((each) => explains(each, key)))
      .map((key) => `${path}: ${key} is ${shown(seen[key])} instead of ${shown(direct[key])}`),
    ...listed
      .filter((each) => !each.isOptional && !changed.some((key) => explains(each, key)))
      .map(({ row }) => `${path}: the listed difference "${row}" does not occur`),
  ]
}
