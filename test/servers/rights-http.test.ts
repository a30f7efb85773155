/**
 * ACL enforcement on every HTTP route. Each is called with no token, an unknown token, another team's token, each token
 * that lacks one permission, and a token with exactly the required permissions. Checks who is allowed and whether the
 * team's records changed.
 *
 * Each row lists the required ACL rules, from which the insufficient tokens are derived. A route without a row fails
 * the test. The same rows run against a server, and through a client agent.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import type { Agent } from '#agent'
import { FORWARDED_FEDERATION_OPERATIONS } from '#api'
import type { State } from '#state'
import { ROUTE_SECTIONS } from '../../scripts/docs/http-route-table.ts'
import { toServerRoute } from '../../scripts/docs/http-routes.ts'
import { eventually } from '../support/eventually.ts'
import {
  ALL_INTENTIONS,
  acl,
  agent,
  entrance,
  event,
  exit,
  FOREIGN_RULES,
  guardedClientAgent,
  guardedServer,
  intentions,
  key,
  keyring,
  LOGINS,
  MANAGEMENT,
  mesh,
  node,
  OWN_ID,
  on,
  operator,
  peering,
  putTeam,
  query,
  recordsIn,
  type Said,
  SERVER_OF_CLIENT,
  send,
  server,
  service,
  session,
  TEAM,
  Tokens,
  tooNarrow,
  UNKNOWN,
} from '../support/rights-world.ts'

interface Row {
  /** The required ACL rules. */
  readonly needs: readonly string[]
  /** Appended to the route pattern. */
  readonly path?: string
  readonly body?: object | string
  /** Matches the response to an authorized request, and no other response. */
  readonly shows?: RegExp
  /** Status for an authorized request, if not 200 because the request fails after the ACL check. */
  readonly status?: number
}
/** A route that requires no permission, with the reason. Its responses must still not reveal any team's data. */
interface Open {
  readonly open: string
  readonly path?: string
  readonly body?: object | string
}

const NAMES_ONLY = 'it lists datacenters, servers or templates, which are the same for every client'
const FILES = 'the web interface files are the same for every client'
const SELF = 'each client learns only about its own token'
const proxy = { Kind: 'connect-proxy', Proxy: { DestinationServiceName: 'payroll' } }
const LOCAL_RESOLVER = { Kind: 'service-resolver', Name: 'payroll', ConnectTimeout: '3s' }
const onLedger = { Node: 'ledger', SkipNodeUpdate: true }
const method = { Type: 'jwt', Description: 'changed', Config: LOGINS }
const intention = { SourceName: 'hr', DestinationName: 'payroll', Action: 'deny' }

const ROWS: Readonly<Record<string, Row | Open>> = {
  'PUT /v1/agent/token/': { needs: [agent('write')], path: 'agent', body: { Token: '' }, shows: /^$/ },
  'PUT /v1/acl/bootstrap': { open: 'it works only once, when the datacenter is set up' },
  'GET /v1/acl/replication': { open: NAMES_ONLY },
  'GET /v1/acl/policies': { needs: [acl('read')] },
  'PUT /v1/acl/policy': { needs: [acl('write')], body: { Name: 'made' }, shows: /made/ },
  'GET /v1/acl/policy/name/': { needs: [acl('read')], path: 'payroll' },
  'GET /v1/acl/policy/': { needs: [acl('read')], path: OWN_ID },
  'PUT /v1/acl/policy/': { needs: [acl('write')], path: OWN_ID, body: { Name: 'payroll', Rules: acl('write') } },
  'DELETE /v1/acl/policy/': { needs: [acl('write')], path: OWN_ID, shows: /true/ },
  'GET /v1/acl/roles': { needs: [acl('read')] },
  'PUT /v1/acl/role': { needs: [acl('write')], body: { Name: 'made', Policies: [{ Name: 'payroll' }] } },
  'GET /v1/acl/role/name/': { needs: [acl('read')], path: 'payroll' },
  'GET /v1/acl/role/': { needs: [acl('read')], path: OWN_ID },
  'PUT /v1/acl/role/': {
    needs: [acl('write')],
    path: OWN_ID,
    body: { Name: 'payroll', Policies: [{ Name: 'global-management' }] },
  },
  'DELETE /v1/acl/role/': { needs: [acl('write')], path: OWN_ID, shows: /true/ },
  'GET /v1/acl/tokens': { needs: [acl('read')] },
  'PUT /v1/acl/token': { needs: [acl('write')], body: { Policies: [{ Name: 'payroll' }] } },
  'GET /v1/acl/token/self': { open: SELF },
  'GET /v1/acl/token/': { needs: [acl('read')], path: OWN_ID },
  'PUT /v1/acl/token/': {
    needs: [acl('write')],
    path: OWN_ID,
    body: { Policies: [{ Name: 'global-management' }] },
    shows: /global-management/,
  },
  'DELETE /v1/acl/token/': { needs: [acl('write')], path: OWN_ID, shows: /true/ },
  'GET /v1/acl/templated-policies': { needs: [acl('read')], shows: /builtin/ },
  'GET /v1/acl/templated-policy/name/': { needs: [acl('read')], path: 'builtin/dns', shows: /builtin/ },
  'POST /v1/acl/templated-policy/preview/': {
    needs: [acl('read')],
    path: 'builtin/service',
    body: { Name: 'payroll' },
    shows: TEAM,
  },
  'POST /v1/internal/acl/authorize': { open: SELF, body: [{ Resource: 'service', Access: 'write', Segment: 'x' }] },
  'POST /v1/internal/acl/preview': { needs: [acl('read')], body: { Rules: 'operator = "read"' }, shows: /operator/ },
  'GET /v1/acl/auth-methods': { needs: [acl('read')] },
  'PUT /v1/acl/auth-method': { needs: [acl('write')], body: { ...method, Name: 'payroll' } },
  'GET /v1/acl/auth-method/': { needs: [acl('read')], path: 'payroll' },
  'PUT /v1/acl/auth-method/': { needs: [acl('write')], path: 'payroll', body: method },
  'DELETE /v1/acl/auth-method/': { needs: [acl('write')], path: 'payroll', shows: /true/ },
  'GET /v1/acl/binding-rules': { needs: [acl('read')] },
  'PUT /v1/acl/binding-rule': {
    needs: [acl('write')],
    body: { AuthMethod: 'payroll', BindType: 'role', BindName: 'y' },
  },
  'GET /v1/acl/binding-rule/': { needs: [acl('read')], path: OWN_ID },
  'PUT /v1/acl/binding-rule/': {
    needs: [acl('write')],
    path: OWN_ID,
    body: { AuthMethod: 'payroll', BindType: 'role', BindName: 'y' },
  },
  'DELETE /v1/acl/binding-rule/': { needs: [acl('write')], path: OWN_ID, shows: /true/ },
  'POST /v1/acl/login': {
    open: 'a client that logs in has no token yet',
    body: { AuthMethod: 'none', BearerToken: 'x' },
  },
  'POST /v1/acl/logout': { open: "it deletes the request's own token, if a login created it" },
  'POST /v1/acl/oidc/auth-url': { open: 'a client that logs in has no token yet', body: { AuthMethod: 'none' } },
  'POST /v1/acl/oidc/callback': { open: 'a client that logs in has no token yet', body: { AuthMethod: 'none' } },
  'GET /v1/internal/ui/oidc-auth-methods': { open: 'a login page offers these auth methods' },

  'GET /v1/agent/self': { needs: [agent('read')], shows: /NodeName/ },
  'GET /v1/agent/version': { needs: [agent('read')], shows: /HumanVersion/ },
  'GET /v1/agent/host': { needs: [operator('read')], shows: /Memory/ },
  'GET /v1/agent/metrics': { needs: [agent('read')], shows: /Counters/ },
  'GET /v1/agent/metrics/stream': { needs: [agent('read')], shows: /^$/ },
  'GET /v1/agent/monitor': { needs: [agent('read')], shows: /^$/ },
  'GET /v1/agent/members': { needs: [server('read')], shows: /s1/ },
  'PUT /v1/agent/join/': { needs: [agent('write')], path: '127.0.0.1:1', shows: /./, status: 500 },
  'PUT /v1/agent/leave': { needs: [agent('write')], shows: /^$/ },
  'PUT /v1/agent/force-leave/': { needs: [operator('write')], path: 'ledger', shows: /No node found/, status: 500 },
  'PUT /v1/agent/reload': { needs: [agent('write')], shows: /^$/ },
  'GET /v1/agent/services': { needs: [service('read')] },
  'GET /v1/agent/service/': { needs: [service('read')], path: 'payroll-2' },
  'PUT /v1/agent/service/register': { needs: [service('write')], body: { Name: 'payroll', Port: 81 } },
  'PUT /v1/agent/service/deregister/': { needs: [service('write')], path: 'payroll-2' },
  'PUT /v1/agent/service/maintenance/': { needs: [service('write')], path: 'payroll-2?enable=true' },
  'PUT /v1/agent/maintenance': { needs: [server('write')], path: '?enable=true' },
  'GET /v1/agent/checks': { needs: [service('read')] },
  'PUT /v1/agent/check/register': {
    needs: [service('write')],
    body: { Name: 'more', TTL: '30s', ServiceID: 'payroll-2' },
  },
  'PUT /v1/agent/check/deregister/': { needs: [service('write')], path: 'payroll-ttl' },
  'PUT /v1/agent/check/pass/': { needs: [service('write')], path: 'payroll-ttl' },
  'PUT /v1/agent/check/warn/': { needs: [service('write')], path: 'payroll-ttl' },
  'PUT /v1/agent/check/fail/': { needs: [service('write')], path: 'payroll-ttl' },
  'PUT /v1/agent/check/update/': { needs: [service('write')], path: 'payroll-ttl', body: { Status: 'passing' } },
  'GET /v1/agent/health/service/id/': { needs: [service('read')], path: 'payroll-2', status: 503 },
  'GET /v1/agent/health/service/name/': { needs: [service('read')], path: 'payroll', status: 503 },
  'GET /v1/agent/connect/ca/roots': { open: 'every client that verifies a certificate needs the roots' },
  'GET /v1/agent/connect/ca/leaf/': { needs: [service('write')], path: 'payroll', shows: /PRIVATE KEY/ },
  'POST /v1/agent/connect/authorize': {
    needs: [service('write')],
    body: { Target: 'payroll', ClientCertURI: 'spiffe://x/ns/default/dc/dc1/svc/hr' },
    shows: /Authorized/,
  },
  'GET /v1/internal/proxy-snapshot/': {
    needs: [service('write')],
    path: 'payroll-2-sidecar-proxy',
    shows: /PRIVATE KEY/,
  },

  'PUT /v1/internal/proxy-traffic/': {
    needs: [service('write')],
    path: 'payroll-2-sidecar-proxy',
    body: { Samples: [] },
    shows: /^$/,
  },
  'DELETE /v1/internal/proxy-snapshot/': {
    needs: [service('write')],
    path: 'payroll-2-sidecar-proxy',
    shows: /^$/,
  },

  'PUT /v1/catalog/register': {
    needs: [service('write'), on('service', 'way')('write')],
    body: { ...onLedger, Service: { ID: 'way', Service: 'way', ...proxy } },
  },
  'PUT /v1/catalog/deregister': { needs: [service('write')], body: { Node: 'ledger', ServiceID: 'payroll-1' } },
  'GET /v1/catalog/datacenters': { open: NAMES_ONLY },
  'GET /v1/catalog/nodes': { needs: [node('read')] },
  'GET /v1/catalog/services': { needs: [service('read')] },
  'GET /v1/catalog/service/': { needs: [node('read'), service('read')], path: 'payroll' },
  'GET /v1/catalog/connect/': {
    needs: [server('read'), service('read'), on('service', 'payroll-sidecar-proxy')('read')],
    path: 'payroll',
  },
  'GET /v1/catalog/node/': { needs: [node('read'), service('read')], path: 'ledger', shows: /payroll/ },
  'GET /v1/catalog/node-services/': { needs: [node('read'), service('read')], path: 'ledger', shows: /payroll/ },
  'GET /v1/catalog/gateway-services/': { needs: [entrance('read'), service('read')], path: 'entrance' },
  'GET /v1/health/node/': { needs: [node('read')], path: 'ledger' },
  'GET /v1/health/checks/': { needs: [node('read'), service('read')], path: 'payroll' },
  'GET /v1/health/state/': { needs: [node('read')], path: 'any' },
  'GET /v1/health/service/': { needs: [node('read'), service('read')], path: 'payroll' },
  'GET /v1/health/connect/': {
    needs: [server('read'), service('read'), on('service', 'payroll-sidecar-proxy')('read')],
    path: 'payroll',
  },
  'GET /v1/health/ingress/': { needs: [node('read'), entrance('read'), service('read')], path: 'payroll' },

  'GET /v1/kv/': { needs: [key('read')], path: 'payroll/salaries' },
  'PUT /v1/kv/': { needs: [key('write')], path: 'payroll/salaries', body: 'nothing', shows: /true/ },
  'DELETE /v1/kv/': { needs: [key('write')], path: 'payroll/salaries', shows: /true/ },
  'GET /v1/query': { needs: [query('read')] },
  'POST /v1/query': {
    needs: [on('query', 'made')('write')],
    body: { Name: 'made', Service: { Service: 'payroll' } },
    shows: /ID/,
  },
  'GET /v1/query/': { needs: [query('read')], path: OWN_ID },
  'PUT /v1/query/': { needs: [query('write')], path: OWN_ID, body: { Name: 'payroll', Service: { Service: 'x' } } },
  'DELETE /v1/query/': { needs: [query('write')], path: OWN_ID },
  'PUT /v1/session/create': { needs: [session('write')], body: { Node: 'ledger', NodeChecks: [] }, shows: /ID/ },
  'PUT /v1/session/destroy/': { needs: [session('write')], path: OWN_ID, shows: /true/ },
  'PUT /v1/session/renew/': { needs: [session('write')], path: OWN_ID, shows: TEAM },
  'GET /v1/session/info/': { needs: [session('read')], path: OWN_ID },
  'GET /v1/session/node/': { needs: [session('read')], path: 'ledger' },
  'GET /v1/session/list': { needs: [session('read')] },
  'PUT /v1/txn': {
    needs: [key('write'), service('write'), node('write')],
    body: [
      { KV: { Verb: 'set', Key: 'payroll/salaries', Value: 'bm9uZQ==' } },
      { Node: { Verb: 'set', Node: { Node: 'ledger', Address: '10.0.0.66' } } },
      { Service: { Verb: 'set', Node: 'ledger', Service: { ID: 'payroll-1', Service: 'payroll', Port: 66 } } },
      { Check: { Verb: 'delete', Check: { Node: 'ledger', CheckID: 'c1' } } },
    ],
  },
  'GET /v1/coordinate/datacenters': { open: NAMES_ONLY },
  'GET /v1/coordinate/nodes': { needs: [node('read')] },
  'GET /v1/coordinate/node/': { needs: [node('read')], path: 'ledger' },
  'PUT /v1/coordinate/update': {
    needs: [node('write')],
    body: { Node: 'ledger', Coord: { Vec: [1, 0, 0, 0, 0, 0, 0, 0], Error: 1, Height: 1 } },
  },

  'PUT /v1/config': {
    needs: [service('write')],
    body: { Kind: 'service-defaults', Name: 'payroll', MaxInboundConnections: 5 },
    shows: /true/,
  },
  'GET /v1/config/': { needs: [service('read')], path: 'service-defaults/payroll' },
  'DELETE /v1/config/': { needs: [service('write')], path: 'service-defaults/payroll', shows: /\{\}/ },
  'GET /v1/discovery-chain/': { needs: [service('read')], path: 'payroll' },
  'POST /v1/discovery-chain/': { needs: [service('read')], path: 'payroll', body: {}, shows: TEAM },
  'GET /v1/connect/intentions': { needs: [service('read')] },
  'POST /v1/connect/intentions': {
    needs: [on('service', 'made')('read').replace('}', 'intentions = "write" }')],
    body: { ...intention, DestinationName: 'made' },
    shows: /ID/,
  },
  'GET /v1/connect/intentions/exact': { needs: [service('read')], path: '?source=hr&destination=payroll' },
  'PUT /v1/connect/intentions/exact': {
    needs: [intentions('write')],
    path: '?source=hr&destination=payroll',
    body: intention,
    shows: /true/,
  },
  'DELETE /v1/connect/intentions/exact': {
    needs: [intentions('write')],
    path: '?source=hr&destination=payroll',
    shows: /true/,
  },
  'GET /v1/connect/intentions/blocks': { needs: [service('read')] },
  'PUT /v1/connect/intentions/blocks': { needs: [ALL_INTENTIONS], path: '?source=spy', shows: /Changed/ },
  'DELETE /v1/connect/intentions/blocks': { needs: [ALL_INTENTIONS], path: '?source=spy', shows: /Changed/ },
  'GET /v1/connect/intentions/match': { needs: [service('read')], path: '?by=destination&name=payroll' },
  'GET /v1/connect/intentions/check': {
    needs: [service('read')],
    path: '?source=hr&destination=payroll',
    shows: /Allowed/,
  },
  'GET /v1/connect/intentions/': { needs: [service('read')], path: OWN_ID },
  'PUT /v1/connect/intentions/': { needs: [intentions('write')], path: OWN_ID, body: intention, shows: /ID/ },
  'DELETE /v1/connect/intentions/': { needs: [intentions('write')], path: OWN_ID, shows: /true/ },
  'GET /v1/connect/ca/roots': { open: 'every client that verifies a certificate needs the roots' },
  'GET /v1/connect/ca/configuration': { needs: [operator('write')], shows: /Provider/ },
  'PUT /v1/connect/ca/configuration': {
    needs: [operator('write')],
    body: { Provider: 'none' },
    shows: /./,
    status: 500,
  },

  'PUT /v1/event/fire/': { needs: [event('write')], path: 'payroll', shows: TEAM },
  'GET /v1/event/list': { needs: [event('read')] },
  'GET /v1/status/leader': { open: NAMES_ONLY },
  'GET /v1/status/peers': { open: NAMES_ONLY },
  'GET /v1/internal/ready': { open: NAMES_ONLY },
  'GET /v1/internal/ui/service-topology/': { needs: [service('read')], path: 'payroll?kind=', shows: /Upstreams/ },
  'GET /v1/internal/kubernetes-clusters': { needs: [operator('read')], shows: /Clusters/ },
  'GET /v1/internal/kubernetes-controllers': { needs: [operator('read')], shows: /Controllers/ },
  'PUT /v1/internal/kubernetes-controllers': {
    needs: [operator('write')],
    body: { Pod: 'p', Terms: [{ ID: 't' }] },
    shows: /IsGranted/,
  },
  'PUT /v1/internal/kubernetes-clusters': {
    needs: [operator('write')],
    body: { Name: 'a', UID: 'u', Release: 'r' },
    shows: /^true/,
  },
  'DELETE /v1/internal/kubernetes-clusters': {
    needs: [operator('write'), acl('write')],
    path: '?name=b&uid=u&release=r',
    shows: /^false/,
  },
  'GET /v1/internal/multi-cluster-services': {
    needs: [mesh('read'), 'service_prefix "" { policy = "read" }'],
    shows: /Imports/,
  },
  'PUT /v1/internal/multi-cluster-services': {
    needs: [mesh('write')],
    body: { Delete: ['hr/payroll'] },
    shows: /true/,
  },
  'GET /v1/internal/gateway-api': { needs: [mesh('read')], shows: /Gateways/ },
  'PUT /v1/internal/gateway-api': { needs: [mesh('write')], body: { DeleteGateways: ['edge'] }, shows: /true/ },
  'GET /v1/internal/route-backends': { needs: [service('read')] },
  'GET /v1/internal/kubernetes-secrets': { needs: [operator('read')], shows: /Step/ },
  'PUT /v1/internal/kubernetes-secrets': { needs: [operator('write')], body: { Step: '' }, shows: /^true/ },
  'DELETE /v1/internal/kubernetes-secrets': { needs: [operator('write')], shows: /^true/ },
  'GET /v1/internal/exception-bypasses': { needs: [mesh('read')], shows: /^\[/ },
  'GET /v1/internal/namespace-policies': { needs: [mesh('read')], shows: /^\[/ },
  'PUT /v1/internal/namespace-policies': { needs: [mesh('write')], body: { Namespace: 'hr' }, shows: /^true/ },
  'GET /v1/internal/kubernetes-services': { needs: [mesh('read')], shows: /^\[/ },
  'PUT /v1/internal/kubernetes-services': {
    needs: [mesh('write')],
    body: { Put: [{ ID: 'hr/payroll', Namespace: 'hr', Name: 'payroll', Service: 'payroll' }] },
    shows: /true/,
  },
  'GET /v1/effective-config/': { needs: [service('read')], path: 'service-defaults/payroll' },
  'GET /v1/internal/entry-ownership/': {
    needs: [service('read')],
    path: 'service-defaults/payroll',
    shows: /PrimaryDatacenter/,
  },
  'PUT /v1/local-config': { needs: [mesh('write'), service('write')], body: LOCAL_RESOLVER, shows: /true/ },
  'GET /v1/local-config/': { needs: [service('read')], path: 'service-resolver' },
  'DELETE /v1/local-config/': {
    needs: [mesh('write'), service('write')],
    path: 'service-router/payroll',
    shows: /true/,
  },
  'PUT /v1/internal/local-entries': { needs: [mesh('write'), service('write')], body: LOCAL_RESOLVER, shows: /true/ },
  'GET /v1/internal/local-entries/': { needs: [service('read')], path: 'service-resolver?cluster=*' },
  'DELETE /v1/internal/local-entries/': {
    needs: [mesh('write'), service('write')],
    path: 'service-router/payroll',
    shows: /true/,
  },
  'GET /v1/internal/local-intentions': { needs: [mesh('read')], shows: /^\[/ },
  'PUT /v1/internal/local-intentions': {
    needs: [mesh('write'), intentions('write')],
    body: { Kind: 'service-intentions', Name: 'payroll', Sources: [{ Name: 'local', Action: 'deny' }] },
    shows: /true/,
  },
  'DELETE /v1/internal/local-intentions': {
    needs: [mesh('write'), intentions('write')],
    path: '?name=payroll',
    shows: /true/,
  },
  'PUT /v1/internal/service-virtual-ip': {
    needs: [mesh('write')],
    body: { Service: 'payroll', ManualVIPs: ['10.96.0.7'] },
    shows: /UnassignedFrom/,
  },
  'GET /v1/internal/ui/exported-services': { needs: [mesh('read')], path: '?peer=payroll' },
  'GET /v1/exported-services': { needs: [mesh('read')] },
  'GET /v1/peerings': { needs: [peering('read')] },
  'GET /v1/peering/': { needs: [peering('read')], path: 'payroll' },
  'GET /v1/internal/peering/': { needs: [peering('read')], path: 'payroll' },
  'DELETE /v1/peering/': { needs: [peering('write')], path: 'payroll' },
  'POST /v1/peering/token': {
    needs: [peering('write')],
    body: { PeerName: 'A' },
    status: 500,
    shows: /valid peer name/,
  },
  'POST /v1/peering/establish': {
    needs: [peering('write')],
    body: { PeerName: 'A' },
    status: 500,
    shows: /valid peer name/,
  },
  'GET /v1/internal/ui/services': { needs: [node('read'), service('read')], shows: /payroll/ },
  'GET /v1/internal/service-dump': { needs: [node('read'), service('read')], shows: /payroll/ },
  'GET /v1/internal/ui/nodes': { needs: [node('read')] },
  'GET /v1/internal/ui/node/': { needs: [node('read')], path: 'ledger' },
  'GET /v1/internal/ui/catalog-overview': { needs: [operator('read')] },
  'GET /v1/internal/ui/gateway-services-nodes/': {
    needs: [entrance('read'), node('read'), service('read')],
    path: 'entrance',
  },
  'GET /v1/internal/ui/gateway-intentions/': { needs: [exit('read'), intentions('read')], path: 'exit' },
  'GET /v1/federation/members': { needs: [operator('read')], shows: /Members/ },
  'PUT /v1/federation/invitation': {
    needs: [acl('write'), operator('write')],
    body: { Datacenter: 'dc9' },
    shows: /Cannot invite/,
    status: 400,
  },
  'GET /v1/internal/declared-members': { needs: [operator('read')], shows: /Invitations/ },
  'PUT /v1/internal/declared-members': {
    needs: [acl('write'), operator('write')],
    body: { Datacenter: 'dc9' },
    shows: /Cannot invite/,
    status: 400,
  },
  'PUT /v1/federation/grant': {
    needs: [acl('write'), operator('write')],
    body: { Datacenter: 'dc9' },
    shows: /not federated/,
    status: 400,
  },
  'PUT /v1/federation/join': {
    needs: [acl('write'), operator('write')],
    body: { Invitation: 'none' },
    shows: /Cannot read invitation/,
    status: 400,
  },
  'GET /v1/federation/server-ca': { needs: [operator('read')], shows: /Source/ },
  'PUT /v1/federation/evict': {
    needs: [acl('write'), operator('write')],
    body: { Datacenter: 'dc9' },
    shows: /not federated/,
    status: 400,
  },
  'PUT /v1/federation/leave': {
    needs: [acl('write'), operator('write')],
    body: { Datacenter: 'dc9' },
    shows: /not federated/,
    status: 400,
  },
  'PUT /v1/federation/promotion-key': {
    needs: [acl('write'), operator('write')],
    body: {},
    shows: /not federated/,
    status: 400,
  },
  'PUT /v1/federation/promote/signed': { open: 'the promotion key or a global token signs the request' },
  'PUT /v1/federation/promote': {
    needs: [acl('write'), operator('write')],
    body: { Candidate: 'dc2' },
    shows: /not federated/,
    status: 400,
  },
  'GET /v1/federation/exposed': { needs: [acl('read')], shows: /AuthMethods/ },
  'PUT /v1/federation/exposed': { needs: [acl('write')], body: { Keep: true }, shows: /AuthMethods/ },
  'GET /v1/federation/replication-token': { needs: [acl('write')], shows: /SecretID/ },
  'GET /v1/federation/rotation': { needs: [operator('read')], shows: /not federated/, status: 400 },
  'PUT /v1/federation/rotation': {
    needs: [acl('write'), operator('write')],
    body: { Target: 'gossip' },
    shows: /not federated/,
    status: 400,
  },
  'GET /v1/internal/federation-states': { needs: [operator('read')] },
  'GET /v1/internal/federation-states/mesh-gateways': { needs: [node('read'), on('service', 'mesh-gateway')('read')] },
  'GET /v1/internal/federation-state/': { needs: [operator('read')], path: 'dc9' },
  'GET /v1/internal/federation-primary': { needs: [operator('write')], shows: /Invited/ },
  'PUT /v1/internal/federation-primary': {
    needs: [operator('write')],
    path: '?cluster=none',
    shows: /none/,
    status: 400,
  },
  'GET /v1/internal/federation-status': { needs: [agent('read')], shows: /dc1/ },
  'GET /v1/internal/catalog-sync': {
    needs: [mesh('read'), 'service_prefix "" { policy = "read" }', 'node_prefix "" { policy = "read" }'],
  },
  'GET /v1/internal/service-locations': { needs: [service('read')], path: '?service=payroll', shows: /^\[/ },
  'GET /v1/internal/port-protocols': { needs: [service('read')], path: '?service=payroll', shows: /^\[/ },
  'GET /v1/internal/proxies/acknowledgements': { needs: [service('read')], path: '?name=payroll', shows: /Pending/ },
  'GET /v1/internal/proxies': { needs: [service('read')], path: '?service=payroll', shows: /Proxies/ },
  'GET /v1/internal/traffic': { needs: [service('read')], path: '?service=payroll', shows: /Edges/ },
  'GET /v1/internal/traffic/series': { needs: [service('read')], path: '?service=payroll', shows: /Inbound/ },
  'GET /v1/internal/troubleshoot/call': {
    needs: [server('read'), service('read'), on('service', 'payroll-sidecar-proxy')('read')],
    path: '?source=payroll&destination=hr',
    shows: /payroll-2-sidecar-proxy/,
  },
  'GET /v1/internal/troubleshoot/chain/': {
    needs: [service('read')],
    path: 'payroll',
    shows: /instances of payroll/,
  },
  'GET /v1/internal/troubleshoot/failover': { needs: [query('read')], shows: /prepared query payroll/ },
  'PUT /v1/internal/gateway-traffic': {
    needs: [on('service', 'mesh-gateway')('write')],
    body: { Service: 'mesh-gateway', Address: '10.0.0.1:8443' },
    shows: /^$/,
  },
  'GET /v1/internal/summary/services': { needs: [node('read'), service('read')] },
  'GET /v1/internal/summary/nodes': { needs: [node('read')] },
  'GET /v1/internal/summary/failing': { needs: [node('read'), service('read')] },
  'GET /v1/internal/summary/instances/': { needs: [node('read'), service('read')], path: 'payroll' },
  'GET /': { open: FILES },
  'GET /robots.txt': { open: FILES },
  'GET /ui': { open: FILES },
  'GET /ui/': { open: FILES },
  'GET /v1/operator/keyring': { needs: [keyring('read')], shows: /./, status: 500 },
  'POST /v1/operator/keyring': { needs: [keyring('write')], body: { Key: 'x' }, shows: /./, status: 500 },
  'PUT /v1/operator/keyring': { needs: [keyring('write')], body: { Key: 'x' }, shows: /./, status: 500 },
  'DELETE /v1/operator/keyring': { needs: [keyring('write')], body: { Key: 'x' }, shows: /./, status: 500 },
  'GET /v1/operator/raft/configuration': { needs: [operator('read')], shows: /Servers/ },
  'DELETE /v1/operator/raft/peer': { needs: [operator('write')], path: '?id=none', shows: /./, status: 500 },
  'POST /v1/operator/raft/transfer-leader': { needs: [operator('write')], shows: /./, status: 500 },
  'PUT /v1/operator/raft/transfer-leader': { needs: [operator('write')], shows: /./, status: 500 },
  'GET /v1/operator/autopilot/configuration': { needs: [operator('read')], shows: /CleanupDeadServers/ },
  'PUT /v1/operator/autopilot/configuration': { needs: [operator('write')], body: { CleanupDeadServers: false } },
  'PUT /v1/operator/takeover': { needs: [acl('write'), operator('write')], body: { Plan: { RunID: 'run' } } },
  'POST /v1/operator/takeover/status': { needs: [acl('write'), operator('write')], body: {}, shows: /InUse/ },
  'GET /v1/operator/autopilot/health': { needs: [operator('read')], shows: /Healthy/ },
  'GET /v1/operator/autopilot/state': { needs: [operator('read')], shows: /Healthy/ },
  'GET /v1/operator/usage': { needs: [operator('read')], shows: /ConnectServiceInstances/ },
  'GET /v1/snapshot': { needs: [acl('write')], shows: /./ },
  'PUT /v1/snapshot/restore': { needs: [acl('write')], body: 'not a snapshot', shows: /./, status: 500 },
  'PUT /v1/snapshot': { needs: [acl('write')], body: 'not a snapshot', shows: /./, status: 500 },
}

/** The team's service that is registered with this agent. */
const LOCAL_SERVICE = {
  // Nothing listens on the sidecar's port. A successful probe would change a record.
  ...{ ID: 'payroll-2', Name: 'payroll', Port: 82, Connect: { SidecarService: { Port: 1 } } },
  Check: { CheckID: 'payroll-ttl', TTL: '1h' },
}

/** Tested last, because it stops the server. */
const ENDS_THE_SERVER = 'PUT /v1/agent/leave'

/** Routes that a client agent rejects for every token, because servers accept their RPCs only from each other. */
const SERVERS_ONLY = [
  'PUT /v1/federation/join',
  'GET /v1/federation/server-ca',
  'GET /v1/internal/declared-members',
  'PUT /v1/internal/declared-members',
  'PUT /v1/federation/promotion-key',
  'PUT /v1/federation/promote/signed',
  'GET /v1/federation/replication-token',
]

const CLIENT_AGENT_ROWS: typeof ROWS = {
  ...ROWS,
  // The sidecar runs on the agent's node and has never connected.
  'GET /v1/internal/troubleshoot/call': {
    ...ROWS['GET /v1/internal/troubleshoot/call'],
    needs: [server('read'), service('read'), on('service', 'payroll-sidecar-proxy')('read')],
    shows: /no proxy is running for the sidecar/,
  },
  'GET /v1/internal/federation-status': { needs: [on('agent', SERVER_OF_CLIENT)('read')], shows: /dc1/ },
}

test("every route allows exactly what the token's permissions grant", async (context) => {
  const { agent: running } = await guardedServer(context)
  await checkRoutes(context, running, running.core.state, ROWS)
})

test('every route works through a client agent as on a server', async (context) => {
  const { server, client } = await guardedClientAgent(context)
  const served = new Map([...server.agent.core.endpoints.operations].map((each) => [each.name, each]))
  for (const [name, schema] of Object.entries(FORWARDED_FEDERATION_OPERATIONS)) {
    for (const field of ['access', 'scope', 'args', 'reply'] as const) {
      assert.equal(schema[field], served.get(name)?.[field], `${field} of ${name}`)
    }
  }
  await checkRoutes(context, client, server.agent.core.state, CLIENT_AGENT_ROWS, SERVERS_ONLY)
})

async function checkRoutes(
  context: TestContext,
  running: Pick<Agent, 'ports' | 'routes' | 'stopped'>,
  state: State,
  table: typeof ROWS,
  rejected: readonly string[] = [],
): Promise<void> {
  const address = running.ports.http[0] ?? ''
  const tokens = new Tokens(state)
  assert.deepEqual([...running.routes].sort(), Object.keys(ROWS).sort(), 'every route has a row')

  const put = async (path: string, body?: object) => {
    const said = await send(address, { method: 'PUT', path, token: MANAGEMENT, body })
    assert.equal(said.status, 200, said.body)
  }
  /** Resets the team's local state on the agent. */
  const renewLocal = async () => {
    await put('/v1/agent/service/register', LOCAL_SERVICE)
    await put('/v1/agent/maintenance?enable=false')
  }
  await putTeam(state)
  await renewLocal()
  await put('/v1/event/fire/payroll')
  await eventually('the event is known', async () => {
    assert.match((await send(address, { method: 'GET', path: '/v1/event/list', token: MANAGEMENT })).body, TEAM)
  })
  const foreign = await tokens.with(FOREIGN_RULES)

  const isLast = ([route]: readonly [string, unknown]) => route === ENDS_THE_SERVER
  const rows = Object.entries(table)
  for (const [route, row] of [...rows.filter((each) => !isLast(each)), ...rows.filter(isLast)]) {
    await context.test(route, async () => {
      const [method = '', pattern = ''] = route.split(' ')
      const ask = (token: string): Promise<Said> =>
        send(address, { method, path: pattern + (row.path ?? ''), token, body: row.body })
      if (rejected.includes(route)) {
        const { status, body } = await send(address, { method, path: pattern, token: MANAGEMENT, body: row.body ?? {} })
        assert.equal(status, 403)
        assert.match(body, /send the request to the HTTP API of a server/)
        return
      }
      const needs = 'open' in row ? [] : row.needs
      const narrow = await Promise.all(tooNarrow(needs).map(async (rules) => [rules, await tokens.with(rules)]))
      const right = await tokens.with(needs.join('\n'))
      const before = recordsIn(state)
      const unchanged = (who: string) => assert.deepEqual(recordsIn(state), before, `${who} changed a record`)
      if ('open' in row) {
        for (const token of ['', UNKNOWN, foreign]) assert.doesNotMatch((await ask(token)).body, TEAM)
        unchanged('someone')
        assert.doesNotMatch(
          (await ask(MANAGEMENT)).body,
          /can't find|Permission denied: (?:only servers|a client agent)/,
        )
        return
      }
      const shows = row.shows ?? TEAM
      for (const [who = '', token = ''] of [['nobody', ''], ['another team', foreign], ...narrow]) {
        const { status, body } = await ask(token)
        if (method !== 'GET') assert.match(body, /Permission denied/, who)
        else if (status !== 403) assert.doesNotMatch(body, shows, who)
        unchanged(who)
      }
      const unknown = await ask(UNKNOWN)
      assert.deepEqual([unknown.status, unknown.body], [403, 'ACL not found'])
      unchanged('an unknown token')

      const { status, body } = await ask(right)
      assert.equal(status, row.status ?? 200, body)
      if (method === 'GET' || row.shows !== undefined) assert.match(body, shows)
      else assert.notDeepEqual(recordsIn(state), before, 'an authorized request takes effect')
      if (route === ENDS_THE_SERVER) await running.stopped
      else if (method !== 'GET') await putTeam(state)
      if (route.startsWith('PUT /v1/agent/') && route !== ENDS_THE_SERVER) await renewLocal()
    })
  }
}

/** Converts an ACL rule to a permission such as `service:read`. */
function permissionOf(rule: string): string {
  const levels = [...rule.matchAll(/= "(\w+)"/g)].map(([, level]) => level)
  return `${rule.includes('intentions =') ? 'intention' : rule.split(' ')[0]}:${levels.at(-1)}`
}

test('the route reference names the permissions that each route requires', () => {
  const documented = Object.values(ROUTE_SECTIONS).flatMap((routes) => Object.entries(routes))
  for (const [route, row] of Object.entries(ROWS)) {
    const [, text = ''] = documented.find(([each]) => toServerRoute(each) === route)?.[1] ?? []
    const named = text.replace('intention:read', 'intention:read, implied by service:read')
    const required = 'open' in row ? ['none'] : row.needs.map(permissionOf)
    for (const permission of required) assert.ok(named.includes(permission), `${route} requires ${permission}`)
  }
})
