/**
 * Schema of the definition that accompanies a catalog check. Durations are nanoseconds on the wire and strings in JSON.
 */
import { formatDuration, type Nanoseconds, parseNanoseconds } from '#base'
import { codecError } from '../errors.ts'
import { bool, jsonOmitEmpty, type Kind, list, map, string, struct, uint, withJsonCodec } from '../schema/schema.ts'
import { durationNs } from './common.ts'

/** A duration in nanoseconds. In JSON it is a string such as "10s", or a number of nanoseconds. */
export const jsonDuration: Kind<Nanoseconds> = withJsonCodec(durationNs, {
  toJson: formatDuration,
  fromJson: (json, path, options) => {
    if (json === null || json === '') return 0
    if (typeof json !== 'string') return durationNs.fromJson(json, path, options)
    const ns = parseNanoseconds(json)
    if (ns === undefined) throw codecError('JSON_TYPE', { wanted: 'duration', got: typeof json, path })
    return ns
  },
})

/** How to run a check. Stored in the catalog for tools that monitor external services. */
export const HealthCheckDefinition = struct('HealthCheckDefinition', {
  Interval: jsonOmitEmpty(jsonDuration),
  OutputMaxSize: jsonOmitEmpty(uint),
  Timeout: jsonOmitEmpty(jsonDuration),
  DeregisterCriticalServiceAfter: jsonOmitEmpty(jsonDuration),
  HTTP: jsonOmitEmpty(string),
  TLSServerName: jsonOmitEmpty(string),
  TLSSkipVerify: jsonOmitEmpty(bool),
  Header: jsonOmitEmpty(map(list(string))),
  Method: jsonOmitEmpty(string),
  Body: jsonOmitEmpty(string),
  DisableRedirects: jsonOmitEmpty(bool),
  TCP: jsonOmitEmpty(string),
  TCPUseTLS: jsonOmitEmpty(bool),
  UDP: jsonOmitEmpty(string),
  H2PING: jsonOmitEmpty(string),
  OSService: jsonOmitEmpty(string),
  H2PingUseTLS: jsonOmitEmpty(bool),
  ScriptArgs: jsonOmitEmpty(list(string)),
  DockerContainerID: jsonOmitEmpty(string),
  Shell: jsonOmitEmpty(string),
  GRPC: jsonOmitEmpty(string),
  GRPCUseTLS: jsonOmitEmpty(bool),
  AliasNode: jsonOmitEmpty(string),
  AliasService: jsonOmitEmpty(string),
  TTL: jsonOmitEmpty(jsonDuration),
})
export type HealthCheckDefinition = ReturnType<typeof HealthCheckDefinition.of>
