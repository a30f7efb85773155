/**
 * Schemas of sessions, which own KV locks.
 *
 * A lock-delay is in nanoseconds in memory, on the wire and in JSON output. JSON input may also be a string ("15s") or
 * a small number of seconds, as Consul's clients send.
 */
import { NS_PER_SECOND, parseDuration } from '#base'
import { goJsonError } from '../json/go-json-errors.ts'
import { jsonOmitEmpty, type Kind, list, string, struct, withJsonCodec } from '../schema/schema.ts'
import { clampedDurationNs, queryMeta, queryOptions, raftIndex } from './common.ts'

/** A lock-delay number in JSON input is read as seconds if it is below this threshold, and as nanoseconds otherwise. */
const MIN_LOCK_DELAY_NS = 1000

const lockDelay: Kind<number> = withJsonCodec(clampedDurationNs, {
  toJson: (value) => value,
  fromJson: (json, path, options) => {
    if (typeof json === 'number') {
      const ns = json < MIN_LOCK_DELAY_NS ? json * NS_PER_SECOND : json
      return clampedDurationNs.fromJson(Math.round(ns), path, options)
    }
    if (json === null || json === '') return 0
    const ns = typeof json === 'string' ? parseDuration(json) : undefined
    if (ns !== undefined) return ns
    const problem =
      typeof json === 'string' ? `time: invalid duration ${JSON.stringify(json)}` : `${path} must be a duration`
    throw goJsonError('JSON_DECODE', { problem })
  },
})

/** A service check that a session depends on. */
export const ServiceCheck = struct('ServiceCheck', { ID: string, Namespace: jsonOmitEmpty(string) })
export type ServiceCheck = ReturnType<typeof ServiceCheck.of>

/** A session. When it is invalidated, its locks are released or their keys deleted, depending on `Behavior`. */
export const Session = struct('Session', {
  ID: string,
  Name: string,
  Node: string,
  LockDelay: lockDelay,
  Behavior: string,
  TTL: string,
  NodeChecks: list(string),
  ServiceChecks: list(ServiceCheck),
  /** Node checks, as older clients send them. */
  Checks: jsonOmitEmpty(list(string)),
  ...raftIndex,
})
export type Session = ReturnType<typeof Session.of>

/** Creates or destroys a session. `Op` is create or destroy. */
export const SessionRequest = struct('SessionRequest', {
  Datacenter: string,
  Op: string,
  Session,
  Token: string,
})
export type SessionRequest = ReturnType<typeof SessionRequest.of>

/** Reads or renews a session. The request has two fields for the session ID, and Consul agents set both. */
export const SessionSpecificRequest = struct('SessionSpecificRequest', {
  Datacenter: string,
  SessionID: string,
  Session: string,
  ...queryOptions,
})
export type SessionSpecificRequest = ReturnType<typeof SessionSpecificRequest.of>

/** Response with a list of sessions. */
export const IndexedSessions = struct('IndexedSessions', { Sessions: list(Session), ...queryMeta })
export type IndexedSessions = ReturnType<typeof IndexedSessions.of>
