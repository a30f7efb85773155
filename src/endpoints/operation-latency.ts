/**
 * Latency metrics of RPC operations, under the names that Consul dashboards expect.
 *
 * Source: Consul's public telemetry reference.
 */
import type { Clock, Metrics } from '#base'

/** Metric name for each timed operation. */
export const LATENCY_METRIC_BY_OPERATION: Readonly<Record<string, string>> = {
  'ACL.AuthMethodDelete': 'consul.acl.authmethod.delete',
  'ACL.AuthMethodSet': 'consul.acl.authmethod.upsert',
  'ACL.BindingRuleDelete': 'consul.acl.bindingrule.delete',
  'ACL.BindingRuleSet': 'consul.acl.bindingrule.upsert',
  'ACL.Login': 'consul.acl.login',
  'ACL.Logout': 'consul.acl.logout',
  'ACL.PolicyDelete': 'consul.acl.policy.delete',
  'ACL.PolicySet': 'consul.acl.policy.upsert',
  'ACL.RoleDelete': 'consul.acl.role.delete',
  'ACL.RoleSet': 'consul.acl.role.upsert',
  'ACL.TokenClone': 'consul.acl.token.clone',
  'ACL.TokenDelete': 'consul.acl.token.delete',
  'ACL.TokenSet': 'consul.acl.token.upsert',
  'Catalog.Deregister': 'consul.catalog.deregister',
  'Catalog.Register': 'consul.catalog.register',
  'ConfigEntry.Apply': 'consul.config_entry.apply',
  'ConfigEntry.Delete': 'consul.config_entry.delete',
  'Intention.Apply': 'consul.intention.apply',
  'KVS.Apply': 'consul.kvs.apply',
  'PreparedQuery.Apply': 'consul.prepared-query.apply',
  'PreparedQuery.Execute': 'consul.prepared-query.execute',
  'PreparedQuery.ExecuteRemote': 'consul.prepared-query.execute_remote',
  'PreparedQuery.Explain': 'consul.prepared-query.explain',
  'Session.Apply': 'consul.session.apply',
  'Session.Renew': 'consul.session.renew',
  'Txn.Apply': 'consul.txn.apply',
  'Txn.Read': 'consul.txn.read',
}

/** Records an operation's latency, whether or not it succeeded. @param name - the operation name */
export function recordLatency(
  name: string,
  startedMs: number,
  { clock, metrics }: { readonly clock: Clock; readonly metrics: Metrics },
): void {
  const metric = LATENCY_METRIC_BY_OPERATION[name]
  if (metric !== undefined) metrics.sample(metric, clock.nowMs() - startedMs)
}
