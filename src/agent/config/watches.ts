/**
 * Builds the query and handler of each entry in `watches`. A watch that could never run is a configuration error.
 */
import { errorMessageOf } from '#base'
import {
  buildWatchQuery,
  type HttpWatchHandlerConfig,
  type ScriptWatchHandlerConfig,
  type WatchParameters,
} from '#watch'
import { type ConfigProblems, configError } from './errors.ts'
import { WATCH_CONFIG_KEYS } from './keys-watches.ts'
import { ConfigTreeReader } from './read.ts'
import { type ConfigTree, describeConfigKeySource } from './tree.ts'

/** Maximum number of configured watches. Limited because each watch holds a connection to this agent open. */
export const MAX_WATCHES = 64

/** A configured watch: its query, and the handler to invoke after each change. */
export interface WatchConfig {
  readonly parameters: WatchParameters
  /** The datacenter to query. Empty means the agent's datacenter. */
  readonly datacenter: string
  /** The ACL token for the watch's query (a secret). Empty means the agent's default token. */
  readonly token: string
  readonly script?: ScriptWatchHandlerConfig
  readonly http?: HttpWatchHandlerConfig
}

type Fault = (key: string, problem: string) => void

/** Builds the watches. Errors are added to `problems`. */
export function buildWatches(tree: ConfigTree, problems: ConfigProblems): WatchConfig[] {
  const { watches } = tree
  const trees = Array.isArray(watches) ? watches.filter((each): each is ConfigTree => typeof each === 'object') : []
  if (trees.length > MAX_WATCHES) {
    const problem = `there are ${trees.length} watches, but the limit is ${MAX_WATCHES}`
    problems.add(
      configError('CONFIG_INVALID_VALUE', { key: 'watches', place: describeConfigKeySource(tree, 'watches'), problem }),
    )
    return []
  }
  return trees.map((watch) => {
    const place = describeConfigKeySource(watch, Object.keys(watch)[0] ?? '')
    return buildWatch(new ConfigTreeReader(watch, WATCH_CONFIG_KEYS), (key, problem) => {
      const at = Object.hasOwn(watch, key) ? describeConfigKeySource(watch, key) : place
      problems.add(configError('CONFIG_INVALID_VALUE', { key: `watches.${key}`, place: at, problem }))
    })
  })
}

function buildWatch(reader: ConfigTreeReader, fault: Fault): WatchConfig {
  const parameters: WatchParameters = {
    type: reader.string('type'),
    key: reader.string('key'),
    prefix: reader.string('prefix'),
    name: reader.string('name'),
    service: reader.string('service'),
    serviceId: reader.string('service_id'),
    tag: reader.has('tag') ? reader.strings('tag') : undefined,
    passingOnly: reader.bool('passingonly'),
    state: reader.string('state'),
    filter: reader.string('filter'),
  }
  try {
    buildWatchQuery(parameters)
  } catch (error) {
    fault('type', errorMessageOf(error))
  }
  const asked = { parameters, datacenter: reader.text('datacenter'), token: reader.text('token') }
  const kind = reader.text('handler_type')
  if (kind === 'script') return { ...asked, script: scriptOf(reader, fault) }
  if (kind === 'http') return { ...asked, http: httpOf(reader, fault) }
  fault('handler_type', `"${kind}" is not one of script, http`)
  return asked
}

function scriptOf(reader: ConfigTreeReader, fault: Fault): ScriptWatchHandlerConfig {
  const words = reader.strings('args')
  const line = reader.text('handler')
  if (reader.has('http_handler_config')) fault('http_handler_config', 'requires "handler_type" to be "http"')
  if (words.length > 0 && line !== '') fault('handler', '"args" and "handler" are mutually exclusive')
  else if ((words[0] ?? '') === '' && line === '')
    fault('args', 'the watch has no handler: specify a command in "args"')
  return line === '' ? { words, shell: false } : { words: [line], shell: true }
}

function httpOf(reader: ConfigTreeReader, fault: Fault): HttpWatchHandlerConfig {
  for (const key of ['args', 'handler']) if (reader.has(key)) fault(key, 'requires "handler_type" to be "script"')
  const url = reader.text('http_handler_config.path')
  const parsed = URL.canParse(url) ? new URL(url) : undefined
  // Do not print the URL, which may contain a secret.
  if (parsed === undefined || !['http:', 'https:'].includes(parsed.protocol)) {
    fault('http_handler_config', '"path" must be an http:// or https:// URL')
  } else if (parsed.username !== '' || parsed.password !== '') {
    fault('http_handler_config', '"path" must not contain a user name or password: send credentials in "header"')
  }
  const method = reader.text('http_handler_config.method')
  if (!/^[A-Z]{1,16}$/.test(method)) fault('http_handler_config', `"${method.slice(0, 40)}" is not a valid HTTP method`)
  const headers = headersOf(reader, fault)
  const timeoutMs = reader.durationMs('http_handler_config.timeout')
  if (timeoutMs <= 0) fault('http_handler_config', '"timeout" must be greater than 0')
  return { url, method, headers, timeoutMs, skipVerify: reader.bool('http_handler_config.tls_skip_verify') }
}

function headersOf(reader: ConfigTreeReader, fault: Fault): HttpWatchHandlerConfig['headers'] {
  const given = reader.get('http_handler_config.header')
  if (typeof given !== 'object' || Array.isArray(given)) return {}
  const headers: Record<string, readonly string[]> = {}
  for (const name of Object.keys(given)) {
    const value = given[name]
    const values = Array.isArray(value) ? value.filter((each) => typeof each === 'string') : []
    if (!/^[!#$%&'*+.^_`|~0-9A-Za-z-]+$/.test(name) || values.some((each) => !/^[\t\x20-\x7e\x80-\xff]*$/.test(each))) {
      fault('http_handler_config', `"header" contains an invalid HTTP header: "${name.slice(0, 40)}"`)
    } else headers[name] = values
  }
  return headers
}
