/**
 * Generates docs/reference/annotations.md. The names come from the source code, the descriptions from
 * annotation-table.ts.
 */
import { ignoredAnnotationWarnings, KNOWN_POD_ANNOTATIONS } from '../../src/kubernetes/injection/annotation-warnings.ts'
import {
  ANNOTATIONS_SET_BY_HANSE,
  NON_POD_ANNOTATIONS,
  POD_SECTIONS,
  REJECTED_ANNOTATIONS,
} from './annotation-table.ts'
import { code, findDocMismatches, page, type ReferencePage, readSourceFiles, table } from './reference.ts'

const PREFIX = 'consul.hashicorp.com/'
/** Matches a call such as `annotations.bool('name', false)`. Captures the first argument. */
const ACCESSOR = /(?:\bannotations|new AnnotationReader\([^)]*\))\s*\.\w+\(\s*('[^']+'|`[^`]+`|\w+)/g
/** Matches a string literal that is a complete annotation or label key, including its prefix. */
const KEY =
  /['`](?:(?:\$\{(?:ANNOTATION_)?PREFIX\}|\$\{CONSUL_API_GROUP\}\/|consul\.hashicorp\.com\/)([\w-]+)|(hanse\/[\w-]+))['`]/g
const KEY_IN_CHART = /(?:^ +|dict ")(hanse\/[\w-]+)[:"]/gm
/** These look like keys, but are an API version, a controller name, a condition type and config entry metadata. */
const NOT_ANNOTATIONS = new Set([
  ...['v1alpha1', 'gateway-controller', 'FieldsSupported', 'EditApplied', 'Reconciled', 'WildcardFallback'],
  ...['source-datacenter', 'hanse/gateway-api', 'hanse/kubernetes-resource', 'hanse/copies', 'hanse/inherited-from'],
])

/** Evaluates an accessor's argument: a literal, a template, a constant, or a variable that ranges over literals. */
function valuesOf(argument: string, source: string): readonly string[] {
  if (/^['`]/.test(argument)) {
    const [, before = '', variable, after = ''] = /^.(.*?)(?:\$\{(\w+)\}(.*))?.$/.exec(argument) ?? []
    if (variable === undefined) return [before]
    return valuesOf(variable, source).flatMap((value) => valuesOf(`\`${before}${value}${after}\``, source))
  }
  const list = String.raw`\[[^[\]]*\]`
  const declarations = [
    `const ${argument} (?:=|of) ('[^']+'|${list})`,
    String.raw`(${list})\.\w+\(\(${argument}\)`,
    String.raw`\(${argument}: ('[^)]+')\)`,
  ]
  const literals = declarations.map((pattern) => new RegExp(pattern).exec(source)?.[1]).find(Boolean) ?? ''
  const values = [...literals.matchAll(/'([^']+)'/g)].map(([, text = '']) => text)
  // An argument that cannot be evaluated is reported as undocumented instead of being skipped.
  return values.length > 0 ? values : [`<${argument}>`]
}

/** Finds the annotations and labels that a source file reads or writes. Consul's prefix is left out. */
export function annotationsIn(source: string): readonly string[] {
  const read = [...source.matchAll(ACCESSOR)].flatMap(([, argument = '']) => valuesOf(argument, source))
  const keys = [...source.matchAll(KEY), ...source.matchAll(KEY_IN_CHART)].map(([, name, own]) => name ?? own ?? '')
  return [...read, ...keys]
    .filter((name) => !NOT_ANNOTATIONS.has(name))
    .map((name) => (name.endsWith('-') ? `${name}KEY` : name))
}

/**
 * Returns a table row for each annotation that has no effect. The explanations come from the warnings that the webhook
 * returns for a pod that sets every annotation.
 */
function ignoredAnnotationRows(): readonly (readonly string[])[] {
  const warnings = ignoredAnnotationWarnings(new Proxy({}, { get: () => 'true' }))
  return warnings.map((warning) => {
    const [, key = '', reason = ''] = /"([^"]+)"[^:]*: (.*)/.exec(warning) ?? []
    const sentence = reason.replace(/^./, (letter) => letter.toUpperCase()).replaceAll('"', '`')
    return [code(key.slice(PREFIX.length)), `${sentence}.`]
  })
}

const rows = (described: Readonly<Record<string, readonly string[]>>) =>
  Object.entries(described).map(([name, cells]) => [code(name), ...cells])

export function annotationReference(): ReferencePage {
  const files = [
    ...readSourceFiles('src/kubernetes'),
    ...readSourceFiles('src/k8s-commands'),
    ...readSourceFiles('src/acl'),
    ...readSourceFiles('src/mesh/entries'),
    ...readSourceFiles('src/mesh', 'namespace-policy.ts'),
    ...readSourceFiles('src/mesh', 'peering.ts'),
    ...readSourceFiles('charts/hanse/templates', '.yaml'),
  ]
  const documented = [...Object.values(POD_SECTIONS), NON_POD_ANNOTATIONS, ANNOTATIONS_SET_BY_HANSE].flatMap(
    Object.keys,
  )
  const text = page('Annotations and labels', 'annotation-table.ts', [
    `Names without a slash on this page have the prefix \`${PREFIX}\`, and are compatible with
[Consul's annotations](https://developer.hashicorp.com/consul/docs/reference/k8s/annotation-label). Set them on the pod template unless noted
otherwise. The webhook rejects a pod with an invalid value, and warns about an unknown name.`,
    `Kubernetes requires string values, so quote booleans and numbers: \`"true"\`, \`"8080"\`. Lists are comma-separated. A default that starts with
\`connectInject\` is a [Helm value](../../charts/hanse/README.md). For a guide, see [Sidecar injection](../guides/sidecar-injection.md).`,
    ...Object.entries(POD_SECTIONS).flatMap(([title, annotations]) => [
      `## ${title}`,
      table(['Annotation', 'Value', 'Default', 'Effect'], rows(annotations)),
    ]),
    '## On other objects',
    table(['Name', 'Set on', 'Effect'], rows(NON_POD_ANNOTATIONS)),
    'Catalog sync reads [further annotations of Services](catalog-sync.md#annotations).',
    '## Set by Hanse',
    `Do not set or change the annotations and labels in this section. With \`enable-metrics\`, the webhook also adds \`prometheus.io/scrape\`, \`prometheus.io/port\` and
\`prometheus.io/path\` to the pod.`,
    table(['Name', 'Set on', 'Meaning'], rows(ANNOTATIONS_SET_BY_HANSE)),
    '## Unsupported annotations',
    `The webhook rejects ${REJECTED_ANNOTATIONS.map(code).join(' and ')}. Set the protocol in a
[ServiceDefaults](custom-resources.md#servicedefaults) resource.`,
    'The following annotations are accepted with a warning, and have no effect.',
    table(['Annotation', 'Reason or alternative'], ignoredAnnotationRows()),
  ])
  const inCode = files.flatMap(([, source]) => annotationsIn(source))
  // The webhook warns about every pod annotation that is missing from KNOWN_POD_ANNOTATIONS, so that list must match
  // the documented annotations.
  const onPods = Object.values(POD_SECTIONS).flatMap(Object.keys)
  const unlisted = findDocMismatches([...KNOWN_POD_ANNOTATIONS, 'service-meta-KEY'], onPods)
  return { text, problems: [...findDocMismatches(inCode, [...documented, ...REJECTED_ANNOTATIONS]), ...unlisted] }
}
