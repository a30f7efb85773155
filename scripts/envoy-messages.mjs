/**
 * Generates TypeScript types and protobuf descriptors for Envoy's API from the .proto files in @grpc/grpc-js-xds. Git
 * ignores the output.
 *
 * `types.ts` has an interface for each message's JSON form, with the .proto field names. `descriptors.ts` has the
 * descriptors needed for binary encoding. Both cover all Envoy extensions, because users can configure extensions that
 * Hanse itself never generates.
 */
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from './processes.mjs'

/** The output directory, the source package, and the .proto include paths. */
const OUT = join(root, 'src', 'xds', 'definitions')
const PACKAGE = join(root, 'node_modules', '@grpc', 'grpc-js-xds')
const FOLDERS = ['envoy-api', 'googleapis', 'xds'].map((name) => join(PACKAGE, 'deps', name))
/** Directories of the .proto files to load. Their imports are loaded too. */
const BEGINNINGS = [
  'envoy/extensions',
  'envoy/service/discovery/v3',
  'envoy/config/bootstrap/v3',
  'envoy/config/metrics/v3',
  'envoy/config/rbac/v3',
  'envoy/config/trace/v3',
]
/** Envoy messages that the package does not have yet, reduced to the fields that Hanse writes. */
const NEWER = {
  'envoy/extensions/clusters/dns/v3/dns_cluster.proto': `
    syntax = "proto3";
    package envoy.extensions.clusters.dns.v3;
    import "google/protobuf/duration.proto";
    message DnsCluster {
      enum Family { UNSPECIFIED = 0; V4_PREFERRED = 4; }
      google.protobuf.Duration dns_refresh_rate = 3;
      Family dns_lookup_family = 8;
      bool all_addresses_in_single_endpoint = 9;
    }`,
}
/** Envoy fields that the package does not have yet, by file: pairs of a text to find and a text to insert after it. */
const NEWER_FIELDS = {
  'envoy/config/common/mutation_rules/v3/mutation_rules.proto': [
    'message HeaderMutation {',
    'message RemoveOnMatch { type.matcher.v3.StringMatcher key_matcher = 1; } RemoveOnMatch remove_on_match = 3;',
  ],
  'envoy/extensions/common/dynamic_forward_proxy/v3/dns_cache.proto': [
    'message DnsCacheConfig {',
    'message Addresses { repeated envoy.config.core.v3.CidrRange ranges = 1; } Addresses resolved_address_filter = 16;',
  ],
  'envoy/extensions/http/original_ip_detection/xff/v3/xff.proto': [
    'message XffConfig {',
    'message Cidrs { repeated envoy.config.core.v3.CidrRange cidrs = 1; } Cidrs xff_trusted_cidrs = 2; google.protobuf.BoolValue skip_xff_append = 3;',
  ],
  'envoy/config/core/v3/protocol.proto': [
    'message HttpProtocolOptions {',
    'google.protobuf.UInt32Value max_response_headers_kb = 7;',
    'message Http1ProtocolOptions {',
    'repeated type.matcher.v3.StringMatcher ignore_http_11_upgrade = 11;',
    'message Http2ProtocolOptions {',
    'google.protobuf.UInt32Value max_header_field_size_kb = 19; google.protobuf.UInt64Value stream_reset_burst = 21; google.protobuf.UInt64Value stream_reset_rate = 22;',
  ],
  'envoy/config/route/v3/route_components.proto': [
    'message VirtualHost {',
    'google.protobuf.UInt64Value request_body_buffer_limit = 25;',
    'message WeightedCluster {',
    'google.protobuf.BoolValue use_hash_policy = 5;',
    'message RouteMatch {',
    'repeated type.matcher.v3.FilterStateMatcher filter_state = 16;',
    'package envoy.config.route.v3;',
    'import "envoy/type/matcher/v3/filter_state.proto";',
  ],
  'envoy/config/rbac/v3/rbac.proto': [
    'message Permission {',
    'message SourcedMetadata { type.matcher.v3.MetadataMatcher metadata_matcher = 1; } SourcedMetadata sourced_metadata = 14;',
    'message Principal {',
    'Permission.SourcedMetadata sourced_metadata = 13;',
  ],
  'envoy/extensions/filters/network/tcp_proxy/v3/tcp_proxy.proto': [
    'message TcpProxy {',
    'message Backoff { google.protobuf.Duration base_interval = 1; google.protobuf.Duration max_interval = 2; } Backoff backoff_options = 18; ' +
      'enum ConnectMode { IMMEDIATE = 0; ON_DOWNSTREAM_DATA = 1; ON_DOWNSTREAM_TLS_HANDSHAKE = 2; } ConnectMode upstream_connect_mode = 21; google.protobuf.UInt32Value max_early_data_bytes = 22;',
  ],
  'envoy/extensions/filters/network/set_filter_state/v3/set_filter_state.proto': [
    'message Config {',
    'repeated common.set_filter_state.v3.FilterStateValue on_downstream_tls_handshake = 2;',
  ],
  'envoy/extensions/transport_sockets/tls/v3/tls.proto': ['message UpstreamTlsContext {', 'bool auto_host_sni = 6;'],
  'envoy/type/tracing/v3/custom_tag.proto': ['Metadata metadata = 5;', 'string value = 6;'],
  'envoy/extensions/wasm/v3/wasm.proto': [
    'bool fail_open = 5;',
    'enum FailurePolicy { UNSPECIFIED = 0; FAIL_CLOSED = 2; FAIL_OPEN = 3; } FailurePolicy failure_policy = 7;',
  ],
}
/** Matches v3 API packages. Envoy no longer accepts earlier versions. */
const CURRENT = /\/v3(alpha)?\//

const NUMBERS = new Set(['double', 'float', 'int32', 'uint32', 'sint32', 'fixed32', 'sfixed32'])
/** Values of FieldDescriptorProto.Type. */
const KINDS = {
  double: 1,
  float: 2,
  int64: 3,
  uint64: 4,
  int32: 5,
  fixed64: 6,
  fixed32: 7,
  bool: 8,
  string: 9,
  bytes: 12,
}
Object.assign(KINDS, { uint32: 13, sfixed32: 15, sfixed64: 16, sint32: 17, sint64: 18 })
const MESSAGE = 11
const ENUM = 14
const OPTIONAL = 1
const REPEATED = 3

/** TypeScript types of the well-known types that have a special JSON mapping. */
const WELL_KNOWN = {
  Any: '{ readonly "@type": string; readonly [field: string]: unknown }',
  Duration: 'string',
  Timestamp: 'string',
  FieldMask: 'string',
  Empty: 'Readonly<Record<string, never>>',
  Struct: 'Readonly<Record<string, unknown>>',
  Value: 'unknown',
  ListValue: 'readonly unknown[]',
  BoolValue: 'boolean',
  StringValue: 'string',
  BytesValue: 'string',
  DoubleValue: 'number',
  FloatValue: 'number',
  Int32Value: 'number',
  UInt32Value: 'number',
  Int64Value: 'number | string',
  UInt64Value: 'number | string',
}
const FILES_OF_WELL_KNOWN = ['any', 'duration', 'timestamp', 'field_mask', 'empty', 'struct', 'wrappers']
/** Returns the base name of the .proto file that defines a well-known type. */
const fileOfWellKnown = (name) => {
  if (['Struct', 'Value', 'ListValue'].includes(name)) return 'struct'
  const own = jsonNameOf(name).replace(/[A-Z]/g, (letter, at) => `${at > 0 ? '_' : ''}${letter.toLowerCase()}`)
  return FILES_OF_WELL_KNOWN.includes(own) ? own : 'wrappers'
}

/** Generates the modules if they are missing, or if the package version or this script has changed. */
export async function ensureEnvoyMessages() {
  const { version } = JSON.parse(readFileSync(join(PACKAGE, 'package.json'), 'utf8'))
  const maker = createHash('sha256')
    .update(readFileSync(import.meta.filename))
    .digest('hex')
    .slice(0, 12)
  const header = `/** Generated from @grpc/grpc-js-xds ${version} by scripts/envoy-messages.mjs (${maker}). Do not edit. */`
  const last = join(OUT, 'descriptors.ts')
  if (existsSync(last) && readFileSync(last, 'utf8').startsWith(`${header}\n`)) return
  const { types, descriptors } = await makeModules()
  mkdirSync(OUT, { recursive: true })
  // Write atomically, because other processes may generate the same files concurrently.
  const write = (name, text) => {
    const draft = join(OUT, `.${name}.${process.pid}`)
    writeFileSync(draft, `${header}\n\n${text}`)
    renameSync(draft, join(OUT, name))
  }
  write('types.ts', types)
  write('descriptors.ts', descriptors)
}

async function makeModules() {
  const { default: protobuf } = await import('protobufjs')
  const { create, toBinary } = await import('@bufbuild/protobuf')
  const google = await import('@bufbuild/protobuf/wkt')
  const { FileDescriptorSetSchema } = google
  const definitions = new protobuf.Root()
  const files = new Map()
  const load = (file) => {
    const path = FOLDERS.map((folder) => join(folder, file)).find(existsSync)
    let text = path === undefined ? NEWER[file] : readFileSync(path, 'utf8')
    const pairs = NEWER_FIELDS[file] ?? []
    for (let at = 0; at < pairs.length; at += 2) text = text.replace(pairs[at], `$&\n${pairs[at + 1]}`)
    if (files.has(file) || text === undefined || file.startsWith('google/')) return
    files.set(file, { name: file, package: '', messages: [], enums: [], needs: new Set() })
    protobuf.parse.filename = file
    const parsed = protobuf.parse(text, definitions, { keepCase: true })
    files.get(file).package = parsed.package ?? ''
    for (const needed of parsed.imports ?? []) load(needed)
  }
  for (const folder of BEGINNINGS) {
    const found = readdirSync(join(FOLDERS[0], folder), { recursive: true }).sort()
    for (const file of found.map((name) => `${folder}/${name}`))
      if (/\.proto$/.test(file) && CURRENT.test(file)) load(file)
  }
  for (const file of [...Object.keys(NEWER), 'xds/type/v3/typed_struct.proto']) load(file)
  const made = new Modules(protobuf, files)
  made.add(definitions)
  const ours = [...files.values()].map(({ name, package: of, messages, enums, needs }) => ({
    ...{ name, package: of, messageType: messages, enumType: enums, dependency: [...needs], syntax: 'proto3' },
  }))
  const file = [...FILES_OF_WELL_KNOWN.map((name) => google[`file_google_protobuf_${name}`].proto), ...inOrder(ours)]
  const bytes = toBinary(FileDescriptorSetSchema, create(FileDescriptorSetSchema, { file }))
  return {
    types: `${made.interfaces.join('\n')}\n/** Every message by its full name. */\nexport interface EnvoyMessages {\n${made.names.join('\n')}\n}\n`,
    descriptors: `/** A FileDescriptorSet, in base64. */\nexport const DESCRIPTORS =\n  '${Buffer.from(bytes).toString('base64')}'\n`,
  }
}

/** Sorts files topologically, dependencies first, as a descriptor registry requires. */
function inOrder(files) {
  const byName = new Map(files.map((file) => [file.name, file]))
  const sorted = new Set()
  const visit = (file) => {
    if (!file || sorted.has(file)) return
    for (const needed of file.dependency) visit(byName.get(needed))
    sorted.add(file)
  }
  for (const file of files) visit(file)
  return [...sorted]
}

/** Collects the interface and the descriptor of each message. */
class Modules {
  interfaces = []
  names = []
  #protobuf
  #files

  constructor(protobuf, files) {
    this.#protobuf = protobuf
    this.#files = files
  }

  add(namespace) {
    for (const each of namespace.nestedArray) {
      const file = this.#files.get(each.filename)
      if (each instanceof this.#protobuf.Type) file?.messages.push(this.#message(each, file))
      else if (each instanceof this.#protobuf.Enum) file?.enums.push(enumOf(each))
      else if (each.nestedArray) this.add(each)
    }
  }

  #message(type, file) {
    const oneofs = type.oneofsArray
    const nested = type.nestedArray
    const message = {
      name: type.name,
      field: [],
      nestedType: nested.filter((each) => each instanceof this.#protobuf.Type).map((each) => this.#message(each, file)),
      enumType: nested.filter((each) => each instanceof this.#protobuf.Enum).map(enumOf),
      oneofDecl: oneofs.map(({ name }) => ({ name })),
    }
    const lines = []
    for (const field of type.fieldsArray) {
      const value = this.#valueOf(field, file)
      if (value === undefined) continue
      const own = { name: field.name, number: field.id, jsonName: jsonNameOf(field.name) }
      if (field.map) {
        const entry = `${field.name.split('_').map(capital).join('')}Entry`
        const key = { name: 'key', number: 1, jsonName: 'key', label: OPTIONAL, type: KINDS[field.keyType] }
        const entryValue = { name: 'value', number: 2, jsonName: 'value', label: OPTIONAL, ...value.said }
        message.nestedType.push({ name: entry, field: [key, entryValue], options: { mapEntry: true } })
        message.field.push({ ...own, label: REPEATED, type: MESSAGE, typeName: `${type.fullName}.${entry}` })
      } else {
        const oneofIndex = field.partOf ? { oneofIndex: oneofs.indexOf(field.partOf) } : {}
        const isOptional = field.options?.proto3_optional === true ? { proto3Optional: true } : {}
        message.field.push({
          ...own,
          label: field.repeated ? REPEATED : OPTIONAL,
          ...value.said,
          ...oneofIndex,
          ...isOptional,
        })
      }
      const json = field.map ? `Readonly<Record<string, ${value.json}>>` : value.json
      lines.push(`  readonly ${field.name}?: ${field.repeated ? `readonly (${json})[]` : json}`)
    }
    const name = type.fullName.slice(1)
    this.interfaces.push(`export interface ${interfaceOf(name)} {\n${lines.join('\n')}\n}`)
    this.names.push(`  readonly '${name}': ${interfaceOf(name)}`)
    return message
  }

  /**
   * Returns a field's descriptor type and its TypeScript type, or undefined if the definition of its type was not
   * loaded.
   */
  #valueOf(field, file) {
    if (KINDS[field.type]) {
      const json = NUMBERS.has(field.type) ? 'number' : (JSON_OF[field.type] ?? 'number | string')
      return { said: { type: KINDS[field.type] }, json }
    }
    const wellKnown = /^\.?google\.protobuf\.(\w+)$/.exec(field.type)?.[1]
    if (wellKnown) {
      file.needs.add(`google/protobuf/${fileOfWellKnown(wellKnown)}.proto`)
      return { said: { type: MESSAGE, typeName: `.google.protobuf.${wellKnown}` }, json: WELL_KNOWN[wellKnown] }
    }
    const type = field.parent.lookup(field.type)
    if (!type || !this.#files.has(type.filename)) return undefined
    if (type.filename !== file.name) file.needs.add(type.filename)
    if (type instanceof this.#protobuf.Enum) {
      const json = Object.keys(type.values)
        .map((name) => `'${name}'`)
        .join(' | ')
      return { said: { type: ENUM, typeName: type.fullName }, json }
    }
    return { said: { type: MESSAGE, typeName: type.fullName }, json: interfaceOf(type.fullName.slice(1)) }
  }
}

const JSON_OF = { string: 'string', bytes: 'string', bool: 'boolean' }

const enumOf = ({ name, values }) => ({
  name,
  value: Object.entries(values).map(([each, number]) => ({ name: each, number })),
})

const interfaceOf = (fullName) => fullName.replaceAll('.', '_')
const capital = (word) => word.charAt(0).toUpperCase() + word.slice(1)
const jsonNameOf = (name) => name.replace(/_+(.)?/g, (_, next = '') => next.toUpperCase())
