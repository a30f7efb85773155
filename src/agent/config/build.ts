/**
 * Converts the merged configuration tree to a `RuntimeConfig`, applying defaults, units and derived values. Constraints
 * that involve several keys are checked in validate.ts.
 */

import { parseLogLevel } from '#base'
import { DEFAULT_CA_CONFIGURATION } from '#ca'
import { PLACEHOLDER_PRIMARY_NAME } from '#federation'
import { isCloudEntry } from '../cloud-join/entry.ts'
import { buildAclConfig } from './build-acl.ts'
import { buildAuditLogConfig, buildBackupSettings } from './build-backup.ts'
import { buildCaConfig, buildCaFilePaths, readConfiguredClusterId } from './build-ca.ts'
import { buildCloudJoinConfig } from './build-cloud-join.ts'
import {
  buildAddresses,
  buildDnsConfig,
  buildGossipConfig,
  buildJoinAddresses,
  buildLimitsConfig,
  buildPortsConfig,
  buildUnixSocketsConfig,
  checkPortConflicts,
} from './build-network.ts'
import { buildPortRanges } from './build-port-ranges.ts'
import { buildStoreConfig } from './build-store.ts'
import { buildSyslogFacility } from './build-syslog.ts'
import { buildTlsConfig } from './build-tls.ts'
import { buildProxyTelemetry } from './build-traffic.ts'
import { buildVaultSettings } from './build-vault.ts'
import { buildVirtualIpFamilies } from './build-virtual-ips.ts'
import { buildWanJoinConfig } from './build-wan-join.ts'
import { buildCheckDefinitions, buildServiceDefinitions } from './definitions.ts'
import { electionTiming } from './election-timing.ts'
import { buildConfigEntries } from './entries.ts'
import type { ConfigProblems } from './errors.ts'
import type { HostEnvironment } from './files.ts'
import type { FileBackedSetting } from './flags.ts'
import type { ConfigTreeReader } from './read.ts'
import type { RuntimeConfig } from './runtime.ts'
import type { ImpliedSwitches } from './switches.ts'
import type { ConfigTree } from './tree.ts'
import { buildWatches } from './watches.ts'

export interface BuildConfigInput {
  readonly tree: ConfigTree
  readonly reader: ConfigTreeReader
  readonly implied: ImpliedSwitches
  readonly machine: HostEnvironment
  readonly dev: boolean
  readonly problems: ConfigProblems
  readonly warnings: string[]
  readonly valueFiles: readonly FileBackedSetting[]
}

/**
 * Builds the runtime configuration. Invalid values are added to `problems`, and the result is valid only if `problems`
 * stays empty.
 */
export function buildConfig(input: BuildConfigInput): RuntimeConfig {
  const { tree, reader, implied, machine, dev, problems, warnings } = input
  const datacenter = reader.text('datacenter').toLowerCase()
  const primaryDatacenter = (reader.string('primary_datacenter') ?? reader.text('acl_datacenter')).toLowerCase()
  const invitationFile = reader.text('federation.invitation_file')
  const server = reader.bool('server')
  const expect = reader.number('bootstrap_expect')
  const allowTls = reader.bool('auto_encrypt.allow_tls')
  const nodeName = reader.string('node_name') ?? machine.hostname()
  const { ports, optionalPorts } = buildPortsConfig(reader, dev, problems)
  const addresses = buildAddresses(reader, machine, problems)
  checkPortConflicts(ports, addresses.listen, reader, problems)
  const joinAddresses = (key: string) => buildJoinAddresses(key, { reader, machine, problems })
  return {
    datacenter,
    primaryDatacenter: primaryDatacenter || (invitationFile === '' ? datacenter : PLACEHOLDER_PRIMARY_NAME),
    namesPrimary: primaryDatacenter !== '',
    nodeName,
    nodeId: reader.string('node_id')?.toLowerCase(),
    nodeMeta: reader.stringMap('node_meta'),
    locality: { region: reader.text('locality.region'), zone: reader.text('locality.zone') },
    dataDir: reader.text('data_dir'),
    dev,
    store: buildStoreConfig(reader, datacenter, dev),
    server,
    // `bootstrap_expect = 1` is equivalent to bootstrap mode, as in Consul.
    bootstrap: reader.bool('bootstrap') || expect === 1,
    bootstrapExpect: expect === 1 ? 0 : expect,
    autopilot: {
      cleanupDeadServers: reader.bool('autopilot.cleanup_dead_servers'),
      lastContactThresholdMs: reader.durationMs('autopilot.last_contact_threshold'),
      maxTrailingLogs: reader.number('autopilot.max_trailing_logs'),
      minQuorum: reader.number('autopilot.min_quorum'),
      serverStabilizationTimeMs: reader.durationMs('autopilot.server_stabilization_time'),
    },

    ...addresses,
    translateWanAddresses: reader.bool('translate_wan_addrs'),
    unixSockets: buildUnixSocketsConfig(reader, problems),
    ports,
    optionalPorts,

    domain: withoutDot(reader.text('domain')),
    altDomain: withoutDot(reader.text('alt_domain')),
    recursors: [...new Set(reader.strings('recursors'))],
    dnsConfig: buildDnsConfig(reader),
    virtualIpFamilies: buildVirtualIpFamilies(reader, addresses.advertiseAddress),
    enableHttp2: reader.bool('http_config.enable_http2'),
    httpConfig: {
      blockEndpoints: reader.strings('http_config.block_endpoints'),
      responseHeaders: reader.stringMap('http_config.response_headers'),
      allowWriteHttpFrom: reader.strings('http_config.allow_write_http_from'),
      maxHeaderBytes: reader.number('http_config.max_header_bytes'),
    },

    ui: reader.bool('ui_config.enabled', reader.bool('ui')),

    encrypt: reader.string('encrypt') || undefined,
    disableKeyringFile: reader.bool('disable_keyring_file'),
    serfLanAllowedCidrs: reader.strings('serf_lan_allowed_cidrs'),
    serfWanAllowedCidrs: reader.strings('serf_wan_allowed_cidrs'),
    gossipLan: buildGossipConfig(reader, 'gossip_lan'),
    gossipWan: buildGossipConfig(reader, 'gossip_wan'),
    reconnectTimeoutLanMs: reader.timeoutMs('reconnect_timeout'),
    reconnectTimeoutWanMs: reader.timeoutMs('reconnect_timeout_wan'),
    advertisedReconnectTimeoutMs: reader.durationMs('advertise_reconnect_timeout'),
    disableCoordinates: reader.bool('disable_coordinates'),

    startJoin: joinAddresses('start_join'),
    retryJoin: joinAddresses('retry_join'),
    retryJoinIntervalMs: reader.durationMs('retry_interval'),
    retryJoinMaxAttempts: reader.number('retry_max'),
    joinWan: buildWanJoinConfig(input, ports.serfWan),
    primaryGateways: joinAddresses('primary_gateways').filter((address) => !isCloudEntry(address)),
    cloudJoin: buildCloudJoinConfig(reader, warnings),
    federation: {
      invitationFile,
      outboundOnly: reader.bool('federation.outbound_only'),
      serverCa: {
        certFile: reader.text('federation.server_ca.cert_file'),
        keyFile: reader.text('federation.server_ca.key_file'),
      },
    },
    autoEncrypt: {
      allowTls,
      tls: reader.bool('auto_encrypt.tls'),
      dnsSans: reader.strings('auto_encrypt.dns_san'),
      ipSans: reader.strings('auto_encrypt.ip_san'),
    },
    connect: {
      // auto_encrypt needs the mesh CA, which signs the certificates of client agents.
      enabled: allowTls || reader.bool('connect.enabled'),
      enableMeshGatewayWanFederation: reader.bool('connect.enable_mesh_gateway_wan_federation'),
      authority: server ? buildCaConfig(reader, problems) : DEFAULT_CA_CONFIGURATION,
      clusterId: server ? readConfiguredClusterId(reader, problems) : '',
      caFiles: server ? buildCaFilePaths(reader, problems) : undefined,
      vault: server ? buildVaultSettings(reader, problems, warnings, input.valueFiles) : undefined,
    },

    rejoinAfterLeave: reader.bool('rejoin_after_leave'),
    leaveOnTerminate: reader.bool('leave_on_terminate'),
    leaveOnInterrupt: server ? reader.bool('leave_on_terminate') : !reader.bool('skip_leave_on_interrupt'),
    performance: {
      election: electionTiming(reader.number('performance.raft_multiplier')),
      rpcHoldTimeoutMs: reader.durationMs('performance.rpc_hold_timeout'),
      leaveDrainTimeMs: reader.durationMs('performance.leave_drain_time'),
      rebalancesProxies: reader.bool('performance.rebalance_proxies'),
      proxyHandoverTimeoutMs: reader.durationMs('performance.proxy_handover_timeout'),
      httpFastPath: reader.bool('performance.http_fast_path'),
      readerThreads: reader.has('performance.reader_threads') ? reader.number('performance.reader_threads') : undefined,
    },

    tls: buildTlsConfig(reader, implied),

    logLevel: parseLogLevel(reader.text('log_level')) ?? 'info',
    logJson: reader.bool('log_json'),
    logFile: reader.text('log_file'),
    syslogFacility: buildSyslogFacility(reader, warnings),
    logRotation: {
      bytes: reader.number('log_rotate_bytes'),
      afterMs: reader.durationMs('log_rotate_duration'),
      maxFiles: reader.number('log_rotate_max_files'),
    },
    auditLog: buildAuditLogConfig(reader),
    backup: buildBackupSettings(reader),
    pidFile: reader.text('pid_file'),
    autoReload: reader.bool('auto_reload_config'),
    acceptsClusters: reader.bool('accept_kubernetes_clusters'),
    proxyTelemetry: buildProxyTelemetry(reader),
    collectsTraffic: reader.bool('traffic.enabled'),
    allowsPeering: reader.bool('peering.enabled'),
    telemetry: {
      prometheusRetentionMs: reader.durationMs('telemetry.prometheus_retention_time'),
      statsdAddress: reader.text('telemetry.statsd_address'),
      dogstatsdAddress: reader.text('telemetry.dogstatsd_addr'),
      dogstatsdTags: reader.strings('telemetry.dogstatsd_tags'),
      disableHostname: reader.bool('telemetry.disable_hostname'),
      naming: {
        prefix: reader.text('telemetry.metrics_prefix'),
        hostname: reader.bool('telemetry.disable_hostname') ? '' : machine.hostname(),
        filters: reader.strings('telemetry.prefix_filter'),
        allowsByDefault: reader.bool('telemetry.filter_default'),
      },
    },

    limits: buildLimitsConfig(reader),
    defaultQueryTimeMs: reader.durationMs('default_query_time'),
    maxQueryTimeMs: reader.durationMs('max_query_time'),
    sessionTtlMinMs: reader.durationMs('session_ttl_min'),
    checkUpdateIntervalMs: reader.durationMs('check_update_interval'),
    checkOutputMaxBytes: reader.number('check_output_max_size'),
    portRanges: buildPortRanges(reader, problems, warnings),
    discardCheckOutput: reader.bool('discard_check_output'),
    scriptChecks: reader.bool('enable_script_checks')
      ? 'all'
      : reader.bool('enable_local_script_checks')
        ? 'configuration'
        : 'none',
    agentTlsForChecks: reader.bool('enable_agent_tls_for_checks'),
    acl: buildAclConfig(reader, implied),

    services: buildServiceDefinitions(tree, problems, warnings),
    checks: buildCheckDefinitions(tree, problems, warnings),
    watches: buildWatches(tree, problems),
    configEntries: buildConfigEntries(reader, problems, warnings),
  }
}

function withoutDot(domain: string): string {
  return domain.replace(/\.+$/, '').toLowerCase()
}
