/**
 * The proxy setting `graceful_default_deny`. Closing a TCP service's connections also interrupts its allowed callers
 * (tcp-close.ts), and the switch to default-deny would do that to every service at once. With this setting, a change of
 * the default intention policy lets open connections drain. Any other change that denies a caller still closes the
 * connections.
 */
import { type InboundIntentionPolicy, intentionPrecedence } from '#mesh'

const ALL_TO_ALL = intentionPrecedence('*', '*')

export const hasGracefulDefaultDeny = (config: Readonly<Record<string, unknown>>): boolean =>
  String(config['graceful_default_deny']) === 'true'

/**
 * Whether a rule is a `*` to `*` intention that acts as a default. A rule that denies one specific datacenter is
 * treated as a revocation instead.
 */
export const isDefaultRule = ({
  Source,
  Precedence,
  SourceDatacenter,
  Action,
}: InboundIntentionPolicy['Rules'][number]): boolean =>
  Source === '*' && Precedence === ALL_TO_ALL && (SourceDatacenter === '' || Action === 'allow')

const deniedDatacenters = ({ Rules }: InboundIntentionPolicy): readonly string[] =>
  Rules.filter(({ Source, Action }) => Source === '*' && Action === 'deny')
    .map(({ SourceDatacenter }) => SourceDatacenter)
    .filter((name) => name !== '')

/**
 * Whether the new policy evicts or denies a datacenter that the old policy did not. This matters even under
 * default-deny, because that datacenter's connections may still be draining after the switch to default-deny.
 */
export const hasNewlyDeniedDatacenter = (before: InboundIntentionPolicy, now: InboundIntentionPolicy): boolean =>
  deniedDatacenters(now).some((name) => !deniedDatacenters(before).includes(name))

/** Returns a copy of `policy` that takes its `DefaultAllow` and its `*` to `*` intentions from `other`. */
export const withDefaultPolicyFrom = (
  policy: InboundIntentionPolicy,
  other: InboundIntentionPolicy,
): InboundIntentionPolicy => ({
  DefaultAllow: other.DefaultAllow,
  Rules: [...policy.Rules.filter((rule) => !isDefaultRule(rule)), ...other.Rules.filter(isDefaultRule)],
})
