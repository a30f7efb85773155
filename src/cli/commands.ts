/**
 * Registry of all CLI commands, with a one-line summary and a lazy loader for each.
 */
import type { Command } from './command.ts'

/** A command's one-line summary and lazy loader. The command's module is imported only when the command runs. */
export interface CommandEntry {
  readonly summary: string
  /**
   * Marks the command as a long-running daemon. A daemon's output is a log that may drop lines, and SIGHUP does not
   * terminate the daemon.
   */
  readonly isService?: true
  /** The command works only with the Linux kernel's packet filter or network namespaces. */
  readonly needsLinux?: true
  load(): Promise<{ readonly command: Command }>
}

export const COMMANDS: Readonly<Record<string, CommandEntry>> = {
  'acl auth-method create': {
    summary: 'Creates an auth method',
    load: async () => ({ command: (await import('./acl/auth-method.ts')).create }),
  },
  'acl auth-method delete': {
    summary: 'Deletes an auth method, with its binding rules and tokens',
    load: async () => ({ command: (await import('./acl/auth-method.ts')).remove }),
  },
  'acl auth-method list': {
    summary: 'Lists auth methods',
    load: async () => ({ command: (await import('./acl/auth-method.ts')).listAll }),
  },
  'acl auth-method read': {
    summary: 'Shows an auth method',
    load: async () => ({ command: (await import('./acl/auth-method.ts')).read }),
  },
  'acl auth-method update': {
    summary: 'Updates an auth method',
    load: async () => ({ command: (await import('./acl/auth-method.ts')).update }),
  },
  'acl binding-rule create': {
    summary: 'Creates a binding rule',
    load: async () => ({ command: (await import('./acl/binding-rule.ts')).create }),
  },
  'acl binding-rule delete': {
    summary: 'Deletes a binding rule',
    load: async () => ({ command: (await import('./acl/binding-rule.ts')).remove }),
  },
  'acl binding-rule list': {
    summary: 'Lists binding rules',
    load: async () => ({ command: (await import('./acl/binding-rule.ts')).listAll }),
  },
  'acl binding-rule read': {
    summary: 'Shows a binding rule',
    load: async () => ({ command: (await import('./acl/binding-rule.ts')).read }),
  },
  'acl binding-rule update': {
    summary: 'Updates a binding rule',
    load: async () => ({ command: (await import('./acl/binding-rule.ts')).update }),
  },
  'acl bootstrap': {
    summary: 'Bootstraps the ACL system by creating the initial management token',
    load: async () => ({ command: (await import('./acl/token.ts')).bootstrap }),
  },
  'acl policy create': {
    summary: 'Creates a policy',
    load: async () => ({ command: (await import('./acl/policy.ts')).create }),
  },
  'acl policy delete': {
    summary: 'Deletes a policy',
    load: async () => ({ command: (await import('./acl/policy.ts')).remove }),
  },
  'acl policy list': {
    summary: 'Lists policies',
    load: async () => ({ command: (await import('./acl/policy.ts')).listAll }),
  },
  'acl policy read': {
    summary: 'Shows a policy',
    load: async () => ({ command: (await import('./acl/policy.ts')).read }),
  },
  'acl policy update': {
    summary: 'Updates a policy',
    load: async () => ({ command: (await import('./acl/policy.ts')).update }),
  },
  'acl role create': {
    summary: 'Creates a role',
    load: async () => ({ command: (await import('./acl/role.ts')).create }),
  },
  'acl role delete': {
    summary: 'Deletes a role',
    load: async () => ({ command: (await import('./acl/role.ts')).remove }),
  },
  'acl role list': {
    summary: 'Lists roles',
    load: async () => ({ command: (await import('./acl/role.ts')).listAll }),
  },
  'acl role read': {
    summary: 'Shows a role',
    load: async () => ({ command: (await import('./acl/role.ts')).read }),
  },
  'acl role update': {
    summary: 'Updates a role',
    load: async () => ({ command: (await import('./acl/role.ts')).update }),
  },
  'acl templated-policy list': {
    summary: 'Lists templated policies',
    load: async () => ({ command: (await import('./acl/templated-policy.ts')).listAll }),
  },
  'acl templated-policy preview': {
    summary: 'Shows the policy that a template generates for a given name',
    load: async () => ({ command: (await import('./acl/templated-policy.ts')).preview }),
  },
  'acl templated-policy read': {
    summary: 'Shows a templated policy',
    load: async () => ({ command: (await import('./acl/templated-policy.ts')).read }),
  },
  'acl token clone': {
    summary: 'Creates a token with the same permissions as an existing token',
    load: async () => ({ command: (await import('./acl/token.ts')).clone }),
  },
  'acl token create': {
    summary: 'Creates a token',
    load: async () => ({ command: (await import('./acl/token.ts')).create }),
  },
  'acl token delete': {
    summary: 'Deletes a token',
    load: async () => ({ command: (await import('./acl/token.ts')).remove }),
  },
  'acl token list': {
    summary: 'Lists tokens',
    load: async () => ({ command: (await import('./acl/token.ts')).listAll }),
  },
  'acl token read': {
    summary: 'Shows a token',
    load: async () => ({ command: (await import('./acl/token.ts')).read }),
  },
  'acl token update': {
    summary: 'Updates a token',
    load: async () => ({ command: (await import('./acl/token.ts')).update }),
  },
  'acl set-agent-token': {
    summary: 'Sets one of the agent’s ACL tokens',
    load: () => import('./acl/set-agent-token.ts'),
  },
  agent: { isService: true, summary: 'Runs a server or a client agent', load: () => import('./agent.ts') },
  'catalog datacenters': { summary: 'Lists all known datacenters', load: () => import('./catalog/datacenters.ts') },
  'catalog nodes': { summary: 'Lists the nodes of a datacenter', load: () => import('./catalog/nodes.ts') },
  'catalog services': { summary: 'Lists the services of a datacenter', load: () => import('./catalog/services.ts') },
  completion: {
    summary: 'Prints a shell completion script',
    load: () => import('./completion.ts'),
  },
  'config delete': { summary: 'Deletes a config entry', load: () => import('./config/delete.ts') },
  'config diff': {
    summary: 'Shows where the datacenters’ config entries differ',
    load: () => import('./config/diff.ts'),
  },
  'config explain': {
    summary: 'Shows how traffic to a service is routed, and which config entry causes each step',
    load: () => import('./config/explain.ts'),
  },
  'config list': { summary: 'Lists the config entries of a kind', load: () => import('./config/list.ts') },
  'config read': { summary: 'Shows a config entry', load: () => import('./config/read.ts') },
  'config write': { summary: 'Creates or replaces a config entry', load: () => import('./config/write.ts') },
  'connect ca get-config': {
    summary: 'Shows the configuration of the mesh CA',
    load: () => import('./connect/ca-get-config.ts'),
  },
  'connect ca set-config': {
    summary: 'Updates the configuration of the mesh CA',
    load: () => import('./connect/ca-set-config.ts'),
  },
  'connect envoy': {
    summary: 'Starts Envoy as a sidecar or a gateway',
    load: () => import('./connect/envoy.ts'),
  },
  'connect proxy': {
    isService: true,
    summary: 'Runs a built-in proxy: a sidecar, or the mesh gateway',
    load: () => import('./connect/proxy.ts'),
  },
  'connect redirect-traffic': {
    needsLinux: true,
    summary: 'Redirects the host’s TCP traffic to its sidecar (nftables or iptables)',
    load: () => import('./connect/redirect-traffic.ts'),
  },
  'connect status': {
    summary: 'Shows whether each proxy has the current configuration, or waits until it has',
    load: () => import('./connect/status.ts'),
  },
  'connect tunnel': {
    isService: true,
    summary: 'Runs the tunnel agent of an Envoy mesh gateway',
    load: () => import('./connect/tunnel.ts'),
  },
  debug: {
    summary: 'Captures an agent’s diagnostics, metrics and logs in an archive',
    load: () => import('./debug.ts'),
  },
  demo: { summary: 'Runs a demo of two datacenters on this host', load: () => import('./demo.ts') },
  event: { summary: 'Sends a user event to the agents of a datacenter', load: () => import('./event.ts') },
  example: { summary: 'Prints an example manifest for Kubernetes', load: () => import('./example.ts') },
  'federation evict': {
    summary: 'Revokes a compromised or lost datacenter’s access to the federation',
    load: () => import('./federation/evict.ts'),
  },
  'federation exposed': {
    summary: 'Lists possibly compromised tokens and auth methods, so that you can delete or keep them',
    load: () => import('./federation/exposed.ts'),
  },
  'federation follow-primary': {
    summary: 'Starts replication from a rebuilt primary datacenter, replacing the secondary’s replicated data',
    load: () => import('./federation/follow-primary.ts'),
  },
  'federation grant': {
    summary: 'Lets a datacenter that joined by invitation write the config entries of selected services',
    load: () => import('./federation/grant.ts'),
  },
  'federation import': {
    summary: 'Generates a secondary datacenter’s configuration from the federation secret',
    load: () => import('./federation/import.ts'),
  },
  'federation invite': {
    summary: 'Prints a single-use invitation for a datacenter to join the federation',
    load: () => import('./federation/invite.ts'),
  },
  'federation join': {
    summary: 'Joins the federation with an invitation, or generates the configuration to do so',
    load: () => import('./federation/join.ts'),
  },
  'federation leave': {
    summary: 'Removes a secondary datacenter from the federation for decommissioning',
    load: () => import('./federation/leave.ts'),
  },
  'federation members': {
    summary: 'Lists the datacenters in the federation, how they joined, and their certificates',
    load: () => import('./federation/members.ts'),
  },
  'federation prepare-promotion': {
    summary: 'Creates the key with which a secondary can replace a lost primary',
    load: () => import('./federation/prepare-promotion.ts'),
  },
  'federation promote': {
    summary: 'Makes a secondary datacenter the primary',
    load: () => import('./federation/promote.ts'),
  },
  'federation rotate': {
    summary: 'Replaces gossip keys, CAs or replication credentials in all datacenters',
    load: () => import('./federation/rotate.ts'),
  },
  'federation secret': {
    summary: 'Exports the federation secret, which secondary datacenters use to join the federation',
    load: () => import('./federation/secret.ts'),
  },
  'federation status': {
    summary: 'Shows the mesh gateway, gossip, RPC and replication status of each datacenter',
    load: () => import('./federation/status.ts'),
  },
  'force-leave': { summary: 'Forces a failed member to leave its gossip pool', load: () => import('./force-leave.ts') },
  info: { summary: 'Shows debugging information about the agent', load: () => import('./info.ts') },
  init: { summary: "Writes a first server's configuration and keys", load: () => import('./init.ts') },
  'intention block': {
    summary: 'Shuts a caller out in all datacenters, whatever the intentions say',
    load: () => import('./intention/block.ts'),
  },
  'intention check': {
    summary: 'Checks whether intentions allow one service to call another',
    load: () => import('./intention/check.ts'),
  },
  'intention create': {
    summary: 'Creates an intention that allows or denies calls from one service to another',
    load: () => import('./intention/create.ts'),
  },
  'intention delete': { summary: 'Deletes an intention', load: () => import('./intention/delete.ts') },
  'intention get': { summary: 'Shows an intention', load: () => import('./intention/get.ts') },
  'intention list': { summary: 'Lists all intentions', load: () => import('./intention/list.ts') },
  'intention match': {
    summary: 'Lists the intentions that match a source or destination service',
    load: () => import('./intention/match.ts'),
  },
  'intention suggest': {
    summary: 'Suggests intentions for observed calls',
    load: () => import('./intention/suggest.ts'),
  },
  'intention unblock': { summary: 'Lifts a block', load: () => import('./intention/unblock.ts') },
  join: { summary: 'Makes the agent join a gossip pool', load: () => import('./join.ts') },
  keygen: { summary: 'Generates a gossip encryption key', load: () => import('./keygen.ts') },
  keyring: { summary: 'Manages the gossip encryption keys of all datacenters', load: () => import('./keyring.ts') },
  'kv delete': { summary: 'Deletes entries from the key/value store', load: () => import('./kv/delete.ts') },
  'kv export': { summary: 'Exports key/value entries as JSON', load: () => import('./kv/export.ts') },
  'k8s agent': {
    needsLinux: true,
    summary: 'Runs the client agent of a Kubernetes node; the Helm chart runs this command',
    load: () => import('./k8s/agent.ts'),
  },
  'k8s backup': { summary: 'Downloads the newest backup from a cluster', load: () => import('./k8s/backup.ts') },
  'k8s chart': { summary: 'Prints the path of the bundled Helm chart', load: () => import('./k8s/chart.ts') },
  'k8s check': {
    summary: 'Checks that a datacenter on Kubernetes works, from the servers down to each pod',
    load: () => import('./k8s/check.ts'),
  },
  'k8s cleanup': {
    summary: 'Removes the finalizers of an uninstalled Helm release',
    load: () => import('./k8s/cleanup.ts'),
  },
  'k8s controller': {
    isService: true,
    summary: 'Runs the Kubernetes controller of a datacenter',
    load: () => import('./k8s/controller.ts'),
  },
  'k8s dns': {
    summary: 'Configures cluster DNS so that all pods can resolve mesh service names',
    load: () => import('./k8s/dns.ts'),
  },
  'k8s dns-proxy': {
    needsLinux: true,
    summary: 'Forwards DNS queries to external servers; the Helm chart runs this command',
    load: () => import('./k8s/dns-proxy.ts'),
  },
  'k8s install': {
    summary: 'Installs Hanse in Kubernetes clusters, and federates them',
    load: () => import('./k8s/install.ts'),
  },
  'k8s federate': { summary: 'Federates two Kubernetes clusters', load: () => import('./k8s/federate.ts') },
  'k8s peer': { summary: 'Peers two separately installed Kubernetes clusters', load: () => import('./k8s/peer.ts') },
  'k8s pod-init': {
    needsLinux: true,
    summary: 'Prepares an injected pod for its sidecars',
    load: () => import('./k8s/pod-init.ts'),
  },
  'k8s preflight': {
    summary: 'Checks that a cluster and Helm values are ready for installation',
    load: () => import('./k8s/preflight.ts'),
  },
  'k8s redirector': {
    needsLinux: true,
    summary: 'Redirects pod traffic to sidecars; the Helm chart runs this command on every node',
    load: () => import('./k8s/redirector.ts'),
  },
  'k8s restore': {
    summary: 'Rebuilds a datacenter in an empty cluster from a backup',
    load: () => import('./k8s/restore.ts'),
  },
  'k8s status': {
    summary: 'Shows the status and problems of a datacenter on Kubernetes',
    load: () => import('./k8s/status.ts'),
  },
  'k8s troubleshoot': {
    summary: 'Diagnoses whether a pod can call a service, and if not, why',
    load: () => import('./k8s/troubleshoot.ts'),
  },
  'k8s ui': { summary: 'Opens the web UI of a cluster, signed in', load: () => import('./k8s/ui.ts') },
  'k8s uninstall': {
    summary: 'Uninstalls a datacenter from a cluster and lists the resources that remain',
    load: () => import('./k8s/uninstall.ts'),
  },
  'k8s upgrade': {
    summary: 'Changes the Helm values or the version of an installation',
    load: () => import('./k8s/upgrade.ts'),
  },
  'k8s values': { summary: 'Prints the Helm values for a new installation', load: () => import('./k8s/values.ts') },
  'k8s verify': { summary: 'Tests an installation with real pods and calls', load: () => import('./k8s/verify.ts') },
  'k8s verify-pod': {
    summary: 'Serves and makes the test calls in the pods of "hanse k8s verify"',
    load: () => import('./k8s/verify-pod.ts'),
  },
  'kv get': { summary: 'Reads entries from the key/value store', load: () => import('./kv/get.ts') },
  'kv import': { summary: 'Imports key/value entries from JSON', load: () => import('./kv/import.ts') },
  'kv put': { summary: 'Writes an entry to the key/value store', load: () => import('./kv/put.ts') },
  leave: {
    summary: 'Makes the agent leave its gossip pools gracefully and shut down',
    load: () => import('./leave.ts'),
  },
  lock: { summary: 'Runs a command while holding a lock', load: () => import('./lock/lock.ts') },
  login: { summary: 'Logs in with an auth method to obtain an ACL token', load: () => import('./login.ts') },
  logout: { summary: 'Deletes an ACL token that was created by a login', load: () => import('./logout.ts') },
  maint: { summary: 'Shows or sets maintenance mode for the node or a service', load: () => import('./maint.ts') },
  members: { summary: 'Lists the members of a gossip pool', load: () => import('./members.ts') },
  monitor: { summary: 'Streams the log of a running agent', load: () => import('./monitor.ts') },
  'operator autopilot get-config': {
    summary: 'Shows the autopilot configuration (cleanup of dead servers)',
    load: async () => ({ command: (await import('./operator/autopilot.ts')).getConfig }),
  },
  'operator autopilot set-config': {
    summary: 'Updates the autopilot configuration (cleanup of dead servers)',
    load: async () => ({ command: (await import('./operator/autopilot.ts')).setConfig }),
  },
  'operator autopilot state': {
    summary: 'Shows the health of a datacenter’s servers',
    load: async () => ({ command: (await import('./operator/autopilot.ts')).state }),
  },
  'operator kubernetes list': {
    summary: 'Lists the Kubernetes clusters that use these servers',
    load: async () => ({ command: (await import('./operator/kubernetes.ts')).list }),
  },
  'operator kubernetes remove': {
    summary: 'Removes the data of a lost Kubernetes cluster',
    load: async () => ({ command: (await import('./operator/kubernetes.ts')).remove }),
  },
  'operator kubernetes wait': {
    summary: 'Waits until a Kubernetes controller has caught up',
    load: () => import('./operator/kubernetes-wait.ts'),
  },
  'operator raft list-peers': {
    summary: 'Lists the servers of a datacenter and shows the leader',
    load: async () => ({ command: (await import('./operator/raft.ts')).listPeers }),
  },
  'operator raft remove-peer': {
    summary: 'Removes a dead server from its datacenter',
    load: async () => ({ command: (await import('./operator/raft.ts')).removePeer }),
  },
  'operator raft transfer-leader': {
    summary: 'Transfers leadership to another server',
    load: async () => ({ command: (await import('./operator/raft.ts')).transferLeader }),
  },
  'operator usage instances': {
    summary: 'Counts nodes, services and instances',
    load: async () => ({ command: (await import('./operator/usage.ts')).usageInstances }),
  },
  'peering delete': { summary: 'Ends a peering with another mesh', load: () => import('./peering/delete.ts') },
  'peering establish': {
    summary: 'Peers with the mesh that has issued a token',
    load: () => import('./peering/establish.ts'),
  },
  'peering exported-services': {
    summary: 'Lists the services that are exported to a peer',
    load: () => import('./peering/exported-services.ts'),
  },
  'peering generate-token': {
    summary: 'Issues the token with which another mesh peers with this one',
    load: () => import('./peering/generate-token.ts'),
  },
  'peering list': { summary: 'Lists the peerings', load: () => import('./peering/list.ts') },
  'peering read': { summary: 'Shows a peering', load: () => import('./peering/read.ts') },
  reload: { summary: 'Reloads the agent’s configuration', load: () => import('./reload.ts') },
  rtt: { summary: 'Estimates the round-trip time between two nodes', load: () => import('./rtt.ts') },
  'services deregister': {
    summary: 'Deregisters services from the agent',
    load: () => import('./services/deregister.ts'),
  },
  'services export': { summary: 'Exports a service to cluster peers', load: () => import('./services/export.ts') },
  'services register': { summary: 'Registers services with the agent', load: () => import('./services/register.ts') },
  'snapshot decode': {
    summary: 'Prints the contents of a snapshot file as JSON lines',
    load: () => import('./snapshot/decode.ts'),
  },
  'snapshot decrypt': {
    summary: 'Decrypts a scheduled backup into a snapshot file',
    load: () => import('./snapshot/decrypt.ts'),
  },
  'snapshot inspect': {
    summary: 'Summarizes the contents of a snapshot file',
    load: () => import('./snapshot/inspect.ts'),
  },
  'snapshot keygen': {
    summary: 'Creates the key pair for scheduled backups',
    load: () => import('./snapshot/keygen.ts'),
  },
  'snapshot rebuild': {
    summary: 'Rebuilds a server on an empty machine from a backup',
    load: () => import('./snapshot/rebuild.ts'),
  },
  'snapshot restore': {
    summary: "Rolls the datacenter's data back to a snapshot",
    load: () => import('./snapshot/restore.ts'),
  },
  'snapshot save': {
    summary: 'Saves a snapshot of the datacenter’s state to a file',
    load: () => import('./snapshot/save.ts'),
  },
  takeover: {
    summary: 'Replaces the servers of a running Consul datacenter with Hanse servers',
    load: () => import('./takeover/takeover.ts'),
  },
  'tls ca create': { summary: 'Creates a certificate authority (CA)', load: () => import('./tls/ca-create.ts') },
  'tls cert create': { summary: 'Creates a certificate signed by the CA', load: () => import('./tls/cert-create.ts') },
  traffic: { summary: 'Shows the traffic of services in all datacenters', load: () => import('./traffic/traffic.ts') },
  'troubleshoot call': {
    summary: 'Diagnoses whether one service can call another, and if not, why',
    load: () => import('./troubleshoot/call.ts'),
  },
  'troubleshoot ports': {
    summary: 'Checks which ports of a server are reachable from this host',
    load: () => import('./troubleshoot/ports.ts'),
  },
  'troubleshoot probe': {
    summary: 'Makes one call through the local sidecar, and prints its steps as JSON',
    load: () => import('./troubleshoot/probe.ts'),
  },
  'troubleshoot proxy': {
    summary: 'Checks that an Envoy has the configuration needed to call an upstream',
    load: () => import('./troubleshoot/proxy.ts'),
  },
  'troubleshoot upstreams': {
    summary: 'Lists the upstream services of an Envoy',
    load: () => import('./troubleshoot/upstreams.ts'),
  },
  up: { summary: 'Starts a federation of datacenters on this host', load: () => import('./up.ts') },
  validate: { summary: 'Validates configuration files and directories', load: () => import('./validate.ts') },
  watch: {
    summary: 'Prints the current state of a resource, or runs a handler whenever it changes',
    load: () => import('./watch.ts'),
  },
  version: { summary: 'Shows version information', load: () => import('./version.ts') },
}
