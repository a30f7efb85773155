/**
 * An HTTP answer as a value: status, flat header list, bytes. Whatever makes one, the server writes it the same way.
 */
import { HanseError, messageOf } from '#base'
import { jsonBytes } from './json-bytes.ts'

/** Names and values in turn, as node:http takes them without further work. */
export type HeaderList = readonly string[]

export interface Answer {
  readonly status: number
  readonly headers: HeaderList
  readonly body: Buffer
  wire?: Wire
}

/** An answer as a server writes it, made at the first write and kept. */
export interface Wire {
  readonly by: object
  /** The header list, length included. */
  readonly headers: string[]
  /** The same as text after the status line, where the server has written it without node:http. */
  head: string | undefined
}

export const NO_BODY = Buffer.alloc(0)
const JSON_TYPE: HeaderList = ['Content-Type', 'application/json']
export const TEXT_TYPE: HeaderList = ['Content-Type', 'text/plain; charset=utf-8']

/** Where there is access control, the server puts its default policy in the place of the value. */
export const DEFAULT_POLICY_HEADER = 'X-Consul-Default-Acl-Policy'
/** What every answer of a known endpoint carries. */
export const API_HEADERS: HeaderList = ['Vary', 'Accept-Encoding', DEFAULT_POLICY_HEADER, 'allow']

const NO_HEADERS: HeaderList = []

export function jsonAnswer(value: unknown, pretty: boolean, headers = NO_HEADERS): Answer {
  return value === true && !pretty && headers === NO_HEADERS ? TRUE : madeOf(value, pretty, headers)
}

function madeOf(value: unknown, pretty: boolean, headers: HeaderList): Answer {
  return { status: 200, headers: [...API_HEADERS, ...JSON_TYPE, ...headers], body: jsonBytes(value, pretty) }
}

/** What most writes answer: one object, whose head is made once. */
const TRUE = madeOf(true, false, NO_HEADERS)

/** 200 without a body, as writes to the agent answer. */
export const EMPTY_ANSWER: Answer = { status: 200, headers: [...API_HEADERS, ...JSON_TYPE], body: NO_BODY }

export function textAnswer(status: number, text: string, headers: HeaderList = []): Answer {
  return { status, headers: [...API_HEADERS, ...TEXT_TYPE, ...headers], body: Buffer.from(text) }
}

export function bareAnswer(status: number, headers: HeaderList = []): Answer {
  return { status, headers: [...API_HEADERS, ...headers], body: NO_BODY }
}

export function errorAnswer(thrown: unknown, headers: HeaderList = []): Answer {
  return textAnswer(thrown instanceof HanseError ? thrown.status : 500, messageOf(thrown), headers)
}
