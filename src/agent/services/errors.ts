/**
 * Errors about this agent's services and checks, and about the files that persist them. The first four messages match
 * Consul's, because clients depend on them.
 */
import { errorTable } from '#base'

export const localServiceError = errorTable({
  UNKNOWN_SERVICE_ID: {
    status: 404,
    message: ({ id }: { id: string }) =>
      `Unknown service ID "${id}". Ensure that the service ID is passed, not the service name.`,
  },
  UNKNOWN_CHECK_ID: {
    status: 404,
    message: ({ id }: { id: string }) =>
      `Unknown check ID "${id}". Ensure that the check ID is passed, not the check name.`,
  },
  SERVICE_OF_CHECK: {
    status: 404,
    message: ({ id }: { id: string }) => `ServiceID "${id}" does not exist`,
  },
  CHECK_NOT_TTL: {
    status: 500,
    message: ({ id }: { id: string }) => `CheckID "${id}" does not have associated TTL`,
  },
  PROGRAMS_NEED_RESTART: {
    status: 500,
    message: ({ name }: { name: string }) =>
      `Cannot load "${name}": it has a script check, but this agent was started without "enable_local_script_checks"`,
    hint: () => 'restart the agent: "enable_local_script_checks" cannot be reloaded',
  },
  SIDECAR_PORTS_USED_UP: {
    status: 500,
    message: ({ service, first, last }: { service: string; first: number; last: number }) =>
      `Cannot register the sidecar of "${service}": all ports from ${first} to ${last} are in use`,
    hint: () => 'set a Port in Connect.SidecarService',
  },
  NODE_NOT_IN_CATALOG: {
    status: 500,
    message: ({ node }: { node: string }) =>
      `Cannot sync the services of node "${node}": the node is not in the catalog`,
    hint: () => 'no action is needed: the next member reconciliation registers the node again',
  },
  ID_INVALID: {
    status: 400,
    message: ({ kind, id }: { kind: string; id: string }) =>
      `Cannot register ${kind} ${JSON.stringify(id.slice(0, 80))}: its ID contains a NUL character or is longer than 1024 characters`,
    hint: () => 'choose another ID',
  },
  ID_RESERVED: {
    status: 400,
    message: ({ kind, id }: { kind: string; id: string }) =>
      `Cannot register ${kind} "${id}": this ID is reserved for the server's own node`,
    hint: () => 'choose another ID',
  },
  NOT_STORABLE: {
    status: 400,
    message: (facts: { id: string; reason: string }) => `Cannot register "${facts.id}" in the catalog: ${facts.reason}`,
  },
  TOO_MANY_CHECKS: {
    status: 400,
    message: ({ service, checks, limit }: { service: string; checks: number; limit: number }) =>
      `Cannot register checks for service "${service}": the service would have ${checks} checks, and the limit is ${limit}`,
    hint: () => 'combine several checks into one, or split the service',
  },
  NESTED_SIDECAR: {
    status: 400,
    message: ({ service }: { service: string }) =>
      `Cannot register the sidecar of "${service}": a sidecar cannot have its own sidecar`,
    hint: () => 'remove SidecarService from Connect.SidecarService',
  },
  LOCAL_FILE_UNWRITABLE: {
    status: 500,
    message: ({ path, reason }: { path: string; reason: string }) =>
      `Failed to persist registration "${path}": ${reason}`,
    hint: () => 'check that the data directory is writable and has free space',
  },
  LOCAL_FILE_SKIPPED: {
    status: 500,
    message: ({ path, reason }: { path: string; reason: string }) => `Skipping the damaged file "${path}": ${reason}`,
    hint: () => 'repair the file and restart the agent, or delete the file and register the service or check again',
  },
  LOCAL_FILE_CORRUPT: {
    status: 500,
    message: ({ path, reason }: { path: string; reason: string }) => `Failed to read registration "${path}": ${reason}`,
    hint: () => 'the file was renamed with the suffix .corrupt; register the service or check again',
  },
})
