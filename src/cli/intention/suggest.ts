/**
 * `hanse intention suggest`: prints the intentions that the observed traffic needs under default-deny.
 */
import { escapeControlCharacters, escapeLine, foldCase, isNamespaceName } from '#base'
import {
  encodeGoJson,
  Intention,
  KubernetesService,
  NamespacePolicy,
  ServiceDefaults,
  ServiceIntentions,
  SourceIntention,
  TerminatingGateway,
} from '#codec'
import type {
  IntentionSuggestion,
  NamespaceSuggestion,
  ServiceCall,
  SuggestedIntentionSource,
  SuggestedIntentionsEntry,
} from '#mesh'
import { HTTP_CLIENT_FLAGS } from '../api-flags.ts'
import { releaseNamespaceFromFlags } from '../cluster-context.ts'
import type { Command, CommandContext } from '../command.ts'
import { cliError } from '../errors.ts'
import { parseWindowFlag, withLocalAgentApi } from '../traffic/source.ts'
import { findPartialTrafficCoverage } from '../traffic/text.ts'
import {
  describeImpossibleEgress,
  destinationComments,
  type EgressPlan,
  egressSections,
  planEgress,
  selectEgressCalls,
} from './suggest-egress.ts'
import { namedHostsFromFlags } from './suggest-hosts.ts'
import {
  fetchIntentionSuggestInputs,
  IntentionSuggestCommandInputs,
  readSavedTrafficSummaries,
  withoutNamesOf,
} from './suggest-inputs.ts'
import {
  auditModeWarnings,
  describeSuggestionReason,
  formatSuggestionReport,
  intentionSuggestionWarnings,
  namespaceWarnings,
  observedTrafficTimeRanges,
} from './suggest-report.ts'

const JSON_INDENT = '    '
const STATUS_INCOMPLETE = 2

type Suggestion = IntentionSuggestion & Partial<NamespaceSuggestion> & { readonly egress: EgressPlan }

interface Output {
  readonly text: string
  readonly warnings: readonly string[]
}

const localDatacenter = ({ Traffic }: IntentionSuggestCommandInputs): string =>
  Traffic.Datacenters?.find(({ IsLocal }) => IsLocal)?.Datacenter ?? ''

const STORED_FIELDS = /^(?:Hash|CreateIndex|ModifyIndex)$/
const without = (value: unknown, keys: RegExp) =>
  Object.fromEntries(Object.entries(value ?? {}).filter(([key]) => !keys.test(key)))

/** Returns the entries that must be written before the intentions, which make sidecars route to the gateway. */
async function egressEntriesJson({ destinations, gateway, links }: EgressPlan): Promise<readonly unknown[]> {
  const { withGatewayLinks } = await import('#mesh')
  return [
    ...destinations.map((each) => ServiceDefaults.toJson(each)),
    ...(gateway ? [TerminatingGateway.toJson(withGatewayLinks(gateway, links))] : []),
  ].map((json) => without(json, STORED_FIELDS))
}

/** Returns an entry in the input format of `hanse config write`, without the fields that the servers fill in. */
function entryJson({ entry: { Name, Sources, JWT, Meta } }: SuggestedIntentionsEntry): unknown {
  const json = ServiceIntentions.toJson(ServiceIntentions.of({ Name, Sources, JWT, Meta }))
  return {
    ...without(json, STORED_FIELDS),
    Sources: (Sources ?? []).flatMap((each) =>
      each ? [without(SourceIntention.toJson(each), /^(?:Legacy.*|Precedence|Type)$/)] : [],
    ),
  }
}

const ownEntryFor = ({ OwnIntentions }: IntentionSuggestCommandInputs, name: string) =>
  OwnIntentions.find(({ Written }) => foldCase(Written.Name) === foldCase(name))?.Written

/** Applies a suggestion to the datacenter's own entry as it was written, which lacks the federation's denies. */
function onOwnEntry(
  suggested: SuggestedIntentionsEntry,
  inputs: IntentionSuggestCommandInputs,
): SuggestedIntentionsEntry {
  const before = ownEntryFor(inputs, suggested.entry.Name)
  if (!before) return suggested
  const keyOf = (source: SourceIntention | null) =>
    foldCase(JSON.stringify([source?.Name, source?.Datacenter, source?.Peer]))
  const all = [...(before.Sources ?? []), ...suggested.changes.map(({ source }) => source)]
  const Sources = [...new Map(all.map((source) => [keyOf(source), source])).values()]
  return { ...suggested, before, entry: { ...before, Sources } }
}

/** Names the suggestions that do not reach a datacenter in the usual way, because it has its own entry. */
function ownEntryWarnings({ entries }: Suggestion, inputs: IntentionSuggestCommandInputs): readonly string[] {
  const others = inputs.Overrides.filter(({ Datacenter }) => Datacenter !== localDatacenter(inputs))
  return entries.flatMap(({ entry: { Name }, changes }) => {
    const own = ownEntryFor(inputs, Name)
    const elsewhere = others.filter(
      ({ Datacenter, OwnIntentions }) =>
        changes.some(({ call }) => call.datacenter === Datacenter) &&
        OwnIntentions.some((each) => foldCase(each.Name) === foldCase(Name)),
    )
    return [
      ...(own && own.Meta?.['external-source'] !== 'kubernetes'
        ? [
            `the intentions for ${Name} were written with -local: use -format=entries, and write that entry with "hanse config write -local"`,
          ]
        : []),
      ...elsewhere.map(
        ({ Datacenter }) => `${Datacenter} has its own intentions for ${Name}: run this command there too`,
      ),
    ]
  })
}

async function asEntries(
  { entries, exceptions = [], egress }: Suggestion,
  inputs: IntentionSuggestCommandInputs,
): Promise<Output> {
  const { datacenterManagingEntry } = await import('#kubernetes')
  const lines = (await egressEntriesJson(egress)).map((each) => JSON.stringify(each))
  const warnings =
    exceptions.length > 0 ? ['the output omits port exceptions, which are not config entries. Use -format=yaml'] : []
  for (const each of entries) {
    // Omit entries that a Kubernetes resource manages, because the controller would revert a `hanse config write`.
    const owner = datacenterManagingEntry(each.before, localDatacenter(inputs))
    if (owner === undefined) lines.push(JSON.stringify(entryJson(each)))
    else
      warnings.push(
        `the output omits ${each.entry.Name}, because a ServiceIntentions resource manages its intentions. Use -format=yaml, and apply the output in the cluster of ${owner}`,
      )
  }
  return { text: lines.join('\n'), warnings }
}

async function asResources(
  { entries, exceptions = [], egress }: Suggestion,
  inputs: IntentionSuggestCommandInputs,
  { flags, cluster }: CommandContext,
): Promise<Output> {
  const { readClusterIntentions, readTerminatingGateways } = await import('#k8s-commands')
  const { destinationNamespaceOf } = await import('#mesh')
  const {
    datacenterManagingEntry,
    destinationResourceFor,
    gatewayResourceFor,
    portExceptionFor,
    renderResourcesAsYaml,
    suggestIntentionResources,
    unreadResourceWarning,
  } = await import('#kubernetes')
  const written = inputs.OwnIntentions.map(({ Written }) => Written)
  const { destinations, gateway, links } = egress
  // These records put a new Destination's intentions into its namespace, even if that has no Service.
  const declared = destinations.map((each) =>
    KubernetesService.of({ Namespace: destinationNamespaceOf(each), Service: each.Name }),
  )
  const target = {
    datacenter: localDatacenter(inputs),
    releaseNamespace: releaseNamespaceFromFlags(flags),
    services: [...inputs.Services, ...declared],
    entries: [...withoutNamesOf(inputs.Intentions, written), ...written],
    known: cluster && (await readClusterIntentions(flags.string('release'), cluster.tools)),
  }
  const { resources, warnings } = suggestIntentionResources(entries, target)
  const objects = gateway && cluster ? await readTerminatingGateways(cluster.tools) : []
  const isUnread = gateway && !cluster && datacenterManagingEntry(gateway, target.datacenter) !== undefined
  const omissions = isUnread ? [unreadResourceWarning('TerminatingGateway', gateway.Name)] : []
  const comments = (lines: readonly string[]) => lines.map((line) => `# ${escapeLine(line)}\n`).join('')
  // The intentions come last, because they make sidecars route to the gateway.
  const documents = [
    ...destinations.map(
      (each) => comments(destinationComments(each, egress)) + renderResourcesAsYaml([destinationResourceFor(each)]),
    ),
    renderResourcesAsYaml(gateway && !isUnread ? [gatewayResourceFor(gateway, links, objects, target)] : []),
    renderResourcesAsYaml([...resources, ...exceptions.map(portExceptionFor)]),
  ]
  const text = comments(describeImpossibleEgress(egress.decisions)) + documents.filter(Boolean).join('---\n')
  return { text: text.trimEnd(), warnings: [...warnings, ...omissions] }
}

const callJson = ({ caller, destination, datacenter }: ServiceCall) => ({
  ...{ Source: caller.name, SourceDatacenter: caller.datacenter },
  ...{ Destination: destination, DestinationDatacenter: datacenter },
})

const changeJson = (change: SuggestedIntentionSource) => ({
  ...{ Source: change.source.Name, SourceDatacenter: change.source.Datacenter, Destination: change.call.destination },
  ...{ IsInferred: change.call.reason !== 'observed', Reason: describeSuggestionReason(change) },
})

/** Each cluster has its own audit mode and port exceptions. Without `-context`, one in audit mode is meant. */
async function ownPolicy({ Policies }: IntentionSuggestCommandInputs, { cluster }: CommandContext) {
  if (cluster === undefined || Policies.length === 0) return Policies.find(({ Audit }) => Audit) ?? Policies[0]
  const settings = await cluster.settings()
  return Policies.find(({ Cluster }) => Cluster === settings.cluster)
}

export const command: Command = {
  name: 'intention suggest',
  help: `Prints the intentions needed to keep the observed calls working after you switch to default-deny and delete any allow-all (*
to *) intention. Existing intentions are kept, and none are suggested for denied calls. Standard error gets a report: the observed
period, the reason for each suggestion, the intentions that no call used, and warnings about calls that could not be
observed. The command changes nothing.

For the calls that leave the mesh from namespaces that audit egress, it also prints ServiceDefaults with a Destination, the
TerminatingGateway with its existing and new links, and intentions for the observed callers. Apply them in that order. They are
omitted if no terminating gateway is registered. Calls that egress control blocked are only counted, unless you pass -blocked.`,
  exits: { [STATUS_INCOMPLETE]: 'the output may not cover all calls; see the warnings' },
  flags: {
    ...HTTP_CLIENT_FLAGS,
    namespace: {
      kind: 'string',
      value: 'name',
      help: 'Suggest the intentions and port exceptions that this namespace needs to leave audit mode, or to delete its wildcard intention',
    },
    window: { kind: 'string', value: 'duration', help: 'Period to consider, from 5s to 1h (default: 1h)' },
    include: {
      kind: 'list',
      value: 'file',
      help: 'Also consider the saved output of `hanse traffic -format=json`. Repeat the flag for several files',
    },
    host: {
      kind: 'list',
      value: 'name',
      help: 'Declare egress under this name. `db.example.com` replaces the addresses that it resolves to here, and `db.example.com=10.0.0.5,10.0.0.6` the listed ones, except on port 443. `*.example.com` replaces the TLS server names under it. Repeat the flag for up to 100 names',
    },
    blocked: {
      kind: 'bool',
      help: 'Also allow the calls that `hanse/egress=enforce` or `meshDestinationsOnly` blocked from leaving the mesh',
    },
    'observed-only': {
      kind: 'bool',
      help: 'Omit intentions that are only inferred from routers, splitters, resolvers and Gateway API routes',
    },
    format: {
      kind: 'string',
      value: 'yaml, entries or json',
      help: 'Output format: yaml (Kubernetes resources, the default), entries (one config entry per line) or json (the whole report)',
    },
    'dump-inputs': {
      kind: 'bool',
      help: 'Print the input data (traffic and configuration) as JSON instead of suggestions',
    },
  },
  async run(context) {
    const { flags, print, warn } = context
    const format = flags.choice('format', ['yaml', 'entries', 'json'])
    const window = parseWindowFlag(flags, '1h')
    const namespace = (flags.string('namespace') ?? '').toLowerCase()
    if (flags.has('namespace') && !isNamespaceName(namespace))
      throw cliError('FLAG_VALUE', { flag: 'namespace', value: namespace, wanted: 'the name of one namespace' })
    const allowsBlocked = flags.bool('blocked')
    const saved = flags.list('include').flatMap(readSavedTrafficSummaries)
    const hosts = await namedHostsFromFlags(context)

    const suggest = async (inputs: IntentionSuggestCommandInputs) => {
      if (flags.bool('dump-inputs')) {
        print(encodeGoJson(IntentionSuggestCommandInputs.toJson(inputs)))
        return 0
      }
      const { explainDeniedCalls, suggestForNamespace, suggestIntentions, withSuggestedSources } = await import('#mesh')
      const { summaries, blockedCount } = selectEgressCalls([inputs.Traffic, ...saved], namespace, allowsBlocked)
      const own = inputs.OwnIntentions.map(({ Applied }) => Applied)
      const routing = [...inputs.Routers, ...inputs.Splitters, ...inputs.Resolvers]
      const observed = {
        edges: summaries.flatMap(({ Edges }) => Edges ?? []),
        datacenters: inputs.Traffic.Datacenters ?? [],
        entries: [...withoutNamesOf(inputs.Intentions, own), ...own, ...routing],
        routes: inputs.Routes.map(({ Datacenter, Routes }) => ({ datacenter: Datacenter, routes: Routes })),
        services: inputs.Services,
        observedOnly: flags.bool('observed-only'),
      }
      const policy = (await ownPolicy(inputs, context)) ?? NamespacePolicy.of({ Namespace: namespace })
      const callers = summaries.flatMap(({ OutsideCallers }) => OutsideCallers ?? [])

      const auditedIn = inputs.Overrides.filter(({ AuditNamespaces }) => AuditNamespaces.includes(namespace)).map(
        ({ Datacenter }) => Datacenter,
      )
      const scoped =
        namespace === '' ? undefined : { policy, auditedIn, suggestion: suggestForNamespace(observed, policy, callers) }
      const unexplained = scoped?.suggestion ?? suggestIntentions(observed)
      const ofFederation = { ...observed, entries: [...inputs.Intentions, ...routing] }
      const datacenter = localDatacenter(inputs)
      const egress = await planEgress({
        inputs,
        summaries,
        mesh: observed,
        datacenter,
        namespace,
        hosts,
        format,
        allowsBlocked,
        readServices: async () =>
          context.cluster ? (await import('#k8s-commands')).readKnownServices(context.cluster.tools, namespace) : [],
      })
      const suggestion = {
        ...unexplained,
        egress,
        ...explainDeniedCalls(ofFederation, unexplained.denied, inputs.Overrides),
        entries: withSuggestedSources(unexplained.entries, egress.sources, observed).map((each) =>
          onOwnEntry(each, inputs),
        ),
      }
      const warnings = [
        ...intentionSuggestionWarnings(summaries, suggestion),
        ...(scoped ? namespaceWarnings(scoped) : []),
        ...auditModeWarnings(suggestion, namespace),
        ...ownEntryWarnings(suggestion, inputs),
        ...inputs.Warnings,
      ]
      if (format === 'json') {
        const report = {
          Periods: observedTrafficTimeRanges(summaries),
          LateStarts: findPartialTrafficCoverage(summaries),
          Entries: suggestion.entries.map(entryJson),
          Changes: suggestion.entries.flatMap(({ changes }) => changes.map(changeJson)),
          ...(scoped && { PortExceptions: scoped.suggestion.exceptions }),
          Denied: suggestion.denied.map(callJson),
          Audited: suggestion.audited.map(callJson),
          Unknown: suggestion.unknown.map(callJson),
          Unused: suggestion.unused.map((each) => Intention.toJson(each)),
          UnconfirmedExceptions: scoped?.suggestion.unconfirmed.map(({ Service, Port, Address }) => ({
            Service,
            Port,
            Address,
          })),
          ...(egress.decisions.length > 0 && {
            EgressEntries: await egressEntriesJson(egress),
            Egress: egress.decisions.map(({ call, address, kubernetesService, destination, outcome }) => ({
              ...{ Source: call.Service, Address: address, Port: call.Port, IsBlocked: call.IsBlocked },
              ...{ Destination: destination, Outcome: outcome },
              ...(kubernetesService && { KubernetesService: kubernetesService }),
            })),
          }),
          Warnings: [...warnings, ...egress.warnings],
        }
        print(encodeGoJson(report, { indent: JSON_INDENT }))
      } else {
        const output = await (format === 'yaml' ? asResources : asEntries)(suggestion, inputs, context)
        warnings.push(...output.warnings)
        if (output.text !== '') print(output.text)
        const report = [
          formatSuggestionReport(suggestion, summaries, warnings, scoped),
          ...egressSections(egress, hosts, blockedCount),
        ]
        warn(escapeControlCharacters(report.join('\n\n')))
      }
      return warnings.length + egress.warnings.length === 0 ? 0 : STATUS_INCOMPLETE
    }

    return withLocalAgentApi(context, async (agent) =>
      suggest(await fetchIntentionSuggestInputs(agent, window, namespace)),
    )
  },
}
