/**
 * The functions of go-sockaddr address templates: sources of host addresses, filters and formatters.
 *
 * Source: the public documentation of go-sockaddr's templates, the syntax that Consul accepts in address settings.
 */
import { compileRegex, RegexCompileError } from '#codec'
import type { HostEnvironment, HostInterfaceAddress } from './files.ts'
import {
  containingNetwork,
  formatIpNumber,
  type IpNetwork,
  isForwardableAddress,
  isInNetwork,
  isSpecialPurposeAddress,
  lastAddressInNetwork,
  NETWORKS_BY_RFC,
  parseIpToNumber,
  parseNetwork,
} from './ip-networks.ts'

/** A host address with its network. */
interface NetworkAddress extends HostInterfaceAddress {
  /** Whether the address belongs to the interface that has the default route. */
  readonly isDefault: boolean
  /** The interface's Linux flag bits, as listed in `IFF`. */
  readonly flags: number
  readonly network: IpNetwork
}

/** A value passed between the functions of a pipeline. */
export type AddressTemplateValue = string | number | readonly NetworkAddress[]

/** Thrown by template functions. `expandAddressTemplates()` adds the template to the message. */
export class AddressTemplateError extends Error {}

type AddressFunction = (machine: HostEnvironment, args: readonly AddressTemplateValue[]) => AddressTemplateValue

/** Calls a template function. @throws AddressTemplateError if the function is unknown or its arguments are invalid */
export function callTemplateFunction(
  name: string,
  machine: HostEnvironment,
  args: readonly AddressTemplateValue[],
): AddressTemplateValue {
  const called = Object.hasOwn(FUNCTIONS, name) ? FUNCTIONS[name] : undefined
  if (!called) {
    throw new AddressTemplateError(`unknown function "${name}" (supported: ${Object.keys(FUNCTIONS).join(', ')})`)
  }
  return called(machine, args)
}

const FUNCTIONS: Readonly<Record<string, AddressFunction>> = {
  GetAllInterfaces: source((entries) => entries),
  GetDefaultInterfaces: source((entries) => entries.filter(({ isDefault }) => isDefault)),
  GetPrivateInterfaces: source((entries) =>
    defaultRouteAddresses(entries).filter(({ address }) => isSpecialPurposeAddress(address)),
  ),
  GetPublicInterfaces: source((entries) =>
    defaultRouteAddresses(entries).filter(({ address }) => !isSpecialPurposeAddress(address)),
  ),
  GetPrivateIP: source((entries) => firstMatchingAddress(defaultRouteAddresses(entries), isSpecialPurposeAddress)),
  GetPublicIP: source((entries) =>
    firstMatchingAddress(defaultRouteAddresses(entries), (address) => !isSpecialPurposeAddress(address)),
  ),
  GetPrivateIPs: source((entries) => all(entries, isSpecialPurposeAddress)),
  GetPublicIPs: source((entries) => all(entries, (address) => !isSpecialPurposeAddress(address))),
  GetInterfaceIP: (machine, args) => onInterface(machine, args)[0]?.address ?? '',
  GetInterfaceIPs: (machine, args) => joined(onInterface(machine, args)),
  sort: filter(1, sorted),
  include: filter(2, (entries, selector, value) => entries.filter(matcher(selector, value))),
  exclude: filter(2, (entries, selector, value) => {
    const matches = matcher(selector, value)
    return entries.filter((entry) => !matches(entry))
  }),
  unique: filter(1, (entries, selector) =>
    entries.filter((entry, index) => {
      const before = entries[index - 1]
      return before === undefined || attribute(before, selector) !== attribute(entry, selector)
    }),
  ),
  limit: filter(1, (entries, count) => entries.slice(0, parseInteger(count))),
  offset: filter(1, (entries, count) => entries.slice(parseInteger(count))),
  math: filter(2, (entries, selector, operation) => entries.map((entry) => applyMath(entry, selector, operation))),
  attr: filter(1, (entries, selector) => (entries[0] ? attribute(entries[0], selector) : '')),
  join: filter(2, (entries, selector, separator) => entries.map((entry) => attribute(entry, selector)).join(separator)),
}

function source(make: (entries: readonly NetworkAddress[]) => AddressTemplateValue): AddressFunction {
  return (machine, args) => {
    if (args.length > 0) throw new AddressTemplateError('an address lookup function takes no arguments')
    return make(entriesOf(machine))
  }
}

/** Defines a function whose last argument, usually piped in, is a list of addresses. */
function filter(
  count: 1 | 2,
  make: (entries: readonly NetworkAddress[], first: string, second: string) => AddressTemplateValue,
): AddressFunction {
  return (_machine, args) => {
    const entries = args[count]
    const words = args.slice(0, count)
    if (args.length !== count + 1 || !Array.isArray(entries) || words.some((word) => typeof word === 'object')) {
      throw new AddressTemplateError(
        `a filter takes ${count === 1 ? 'one argument' : 'two arguments'} and a list of addresses`,
      )
    }
    return make(entries, String(words[0]), String(words[1] ?? ''))
  }
}

function entriesOf(machine: HostEnvironment): readonly NetworkAddress[] {
  const routed = machine.defaultInterface?.()
  return machine.addresses().flatMap((each) => {
    const ip = parseIpToNumber(each.address)
    if (!ip) return []
    const prefixBits = Number(each.cidr?.split('/')[1] ?? ip.bits)
    const isDefault = routed === undefined ? !each.internal : each.name === routed
    const flags = machine.interfaceFlags?.(each.name) ?? (each.internal ? 0 : IFF.broadcast | IFF.multicast)
    return [{ ...each, isDefault, flags, network: containingNetwork(ip.value, ip.bits, prefixBits) }]
  })
}

/** Returns the forwardable addresses of the interface with the default route. */
function defaultRouteAddresses(entries: readonly NetworkAddress[]): readonly NetworkAddress[] {
  return sorted(
    entries.filter(({ isDefault, address }) => isDefault && isForwardableAddress(address)),
    'type,size',
  )
}

function firstMatchingAddress(entries: readonly NetworkAddress[], fits: (address: string) => boolean): string {
  return entries.find(({ address }) => fits(address))?.address ?? ''
}

function all(entries: readonly NetworkAddress[], fits: (address: string) => boolean): string {
  return joined(sorted(entries, 'type,size').filter(({ address }) => isForwardableAddress(address) && fits(address)))
}

const joined = (entries: readonly NetworkAddress[]) => entries.map(({ address }) => address).join(' ')

function onInterface(
  machine: HostEnvironment,
  [name, ...more]: readonly AddressTemplateValue[],
): readonly NetworkAddress[] {
  if (typeof name !== 'string' || more.length > 0)
    throw new AddressTemplateError('the function takes one interface name')
  const entries = entriesOf(machine)
  const named = entries.filter((entry) => entry.name === name)
  const fits = regex(name)
  const found = sorted(named.length > 0 ? named : entries.filter((entry) => fits(entry.name)), 'type,size')
  const forwardable = found.filter(({ address }) => isForwardableAddress(address))
  return forwardable.length > 0 ? forwardable : found
}

const compare = (left: bigint | number | string, right: typeof left) => (left < right ? -1 : left > right ? 1 : 0)

/** Ascending comparators, by sort key. `size` puts larger networks first. */
const ORDERS: Readonly<Record<string, (left: NetworkAddress, right: NetworkAddress) => number>> = {
  address: (left, right) =>
    compare(left.network.bits, right.network.bits) || compare(numberOf(left.address), numberOf(right.address)),
  default: (left, right) => Number(right.isDefault) - Number(left.isDefault),
  name: (left, right) => compare(left.name, right.name),
  port: () => 0,
  private: (left, right) =>
    Number(isSpecialPurposeAddress(right.address)) - Number(isSpecialPurposeAddress(left.address)),
  size: (left, right) => compare(left.network.prefixBits, right.network.prefixBits),
  type: (left, right) => compare(left.network.bits, right.network.bits),
}

const numberOf = (address: string) => parseIpToNumber(address)?.value ?? 0n

function sorted(entries: readonly NetworkAddress[], selectors: string): readonly NetworkAddress[] {
  const orders = selectors.split(',').map((selector) => {
    const name = selector.trim().replace(/^[+-]/, '')
    const order = Object.hasOwn(ORDERS, name) ? ORDERS[name] : undefined
    if (!order)
      throw new AddressTemplateError(`unknown sort key "${name}" (supported: ${Object.keys(ORDERS).join(', ')})`)
    const sign = selector.trim().startsWith('-') ? -1 : 1
    return (left: NetworkAddress, right: NetworkAddress) => sign * order(left, right)
  })
  return entries.toSorted((left, right) => {
    for (const order of orders) {
      const found = order(left, right)
      if (found !== 0) return found
    }
    return 0
  })
}

/**
 * Returns the predicate for `include` and `exclude`. Multiple flags, networks, RFCs, sizes or types are separated by
 * `|`.
 */
function matcher(selector: string, value: string): (entry: NetworkAddress) => boolean {
  const values = value.split('|').map((each) => each.trim())
  switch (selector.toLowerCase()) {
    case 'address': {
      const fits = regex(value)
      return ({ address }) => fits(address)
    }
    case 'name': {
      const fits = regex(value)
      return ({ name }) => fits(name)
    }
    case 'flag':
    case 'flags':
      return (entry) => values.every((flag) => hasFlag(entry, flag))
    case 'network': {
      const wanted = values.map(networkFrom)
      return ({ address }) => wanted.some((network) => isInNetwork(address, network))
    }
    case 'port':
      return () => values.includes('0')
    case 'rfc': {
      const wanted = values.flatMap(rfcNetworks)
      return ({ address }) => wanted.some((network) => isInNetwork(address, network))
    }
    case 'size':
      return ({ network }) => values.some((size) => Number(size.replace('/', '')) === network.prefixBits)
    case 'type':
      return ({ network }) => values.some((type) => ['ip', typeOf(network)].includes(type.toLowerCase()))
    default:
      throw new AddressTemplateError(
        `unknown selector "${selector}" (supported: address, flag, name, network, port, rfc, size, type)`,
      )
  }
}

function regex(pattern: string): (text: string) => boolean {
  try {
    return compileRegex(pattern)
  } catch (thrown) {
    if (!(thrown instanceof RegexCompileError)) throw thrown
    throw new AddressTemplateError(`"${pattern}" is not a valid regular expression: ${thrown.message}`)
  }
}

function networkFrom(text: string): IpNetwork {
  const network = parseNetwork(text)
  if (!network) throw new AddressTemplateError(`"${text}" is not a network such as 10.0.0.0/8`)
  return network
}

function rfcNetworks(rfc: string): readonly IpNetwork[] {
  const found = Object.hasOwn(NETWORKS_BY_RFC, rfc) ? NETWORKS_BY_RFC[rfc] : undefined
  if (!found) {
    throw new AddressTemplateError(`unknown RFC "${rfc}" (supported: ${Object.keys(NETWORKS_BY_RFC).join(', ')})`)
  }
  return found
}

const typeOf = ({ bits }: IpNetwork) => (bits === 32 ? 'ipv4' : 'ipv6')

const MULTICAST = ['224.0.0.0/4', 'ff00::/8'].map(networkFrom)
const LINK_LOCAL = ['169.254.0.0/16', 'fe80::/10'].map(networkFrom)
const within = (address: string, networks: readonly IpNetwork[]) =>
  networks.some((network) => isInNetwork(address, network))

/** Linux interface flag bits. */
const IFF = { broadcast: 0x2, pointToPoint: 0x10, multicast: 0x1000 }

/**
 * Predicates for interface and address flags. `up` is always true, because the OS lists only interfaces that are up.
 */
const FLAGS: Readonly<Record<string, (entry: NetworkAddress) => boolean>> = {
  up: () => true,
  down: () => false,
  loopback: ({ internal }) => internal,
  broadcast: ({ flags }) => (flags & IFF.broadcast) !== 0,
  multicast: ({ flags }) => (flags & IFF.multicast) !== 0,
  'point-to-point': ({ flags }) => (flags & IFF.pointToPoint) !== 0,
  forwardable: ({ address }) => isForwardableAddress(address),
  'global unicast': ({ address, internal }) => !internal && !within(address, [...MULTICAST, ...LINK_LOCAL]),
  'link-local unicast': ({ address }) => within(address, LINK_LOCAL),
  'link-local multicast': ({ address }) => within(address, ['224.0.0.0/24', 'ff02::/16'].map(networkFrom)),
  'interface-local multicast': ({ address }) => within(address, [networkFrom('ff01::/16')]),
  unspecified: ({ address }) => numberOf(address) === 0n,
}

function hasFlag(entry: NetworkAddress, flag: string): boolean {
  const test = Object.hasOwn(FLAGS, flag) ? FLAGS[flag] : undefined
  if (!test) throw new AddressTemplateError(`unknown flag "${flag}" (supported: ${Object.keys(FLAGS).join(', ')})`)
  return test(entry)
}

const ATTRIBUTES: Readonly<Record<string, (entry: NetworkAddress) => string>> = {
  address: ({ address }) => address,
  broadcast: ({ network }) => (network.bits === 32 ? textOf(lastAddressInNetwork(network), network) : ''),
  first_usable: ({ network }) => textOf(network.first + (hasReservedEnds(network) ? 1n : 0n), network),
  flags: (entry) =>
    Object.entries(FLAGS)
      .filter(([name, has]) => /^(up|broadcast|loopback|multicast|point-to-point)$/.test(name) && has(entry))
      .map(([name]) => name)
      .join('|'),
  host: ({ address }) => address,
  last_usable: ({ network }) => textOf(lastAddressInNetwork(network) - (hasReservedEnds(network) ? 1n : 0n), network),
  mask_bits: ({ network }) => String(network.prefixBits),
  name: ({ name }) => name,
  netmask: ({ network }) => textOf(((1n << BigInt(network.prefixBits)) - 1n) << hostBits(network), network),
  network: ({ network }) => `${textOf(network.first, network)}/${network.prefixBits}`,
  port: () => '0',
  size: ({ network }) => String(1n << hostBits(network)),
  string: ({ address, network }) =>
    network.prefixBits === network.bits ? address : `${address}/${network.prefixBits}`,
  type: ({ network }) => (network.bits === 32 ? 'IPv4' : 'IPv6'),
}

const hostBits = ({ bits, prefixBits }: IpNetwork) => BigInt(bits - prefixBits)
/** Whether a network reserves its first and last addresses as the network and broadcast addresses. */
const hasReservedEnds = ({ bits, prefixBits }: IpNetwork) => bits === 32 && prefixBits < 31
const textOf = (value: bigint, { bits }: IpNetwork) => formatIpNumber(value, bits) ?? ''

function attribute(entry: NetworkAddress, name: string): string {
  const read = Object.hasOwn(ATTRIBUTES, name.toLowerCase()) ? ATTRIBUTES[name.toLowerCase()] : undefined
  if (!read) {
    throw new AddressTemplateError(`unknown attribute "${name}" (supported: ${Object.keys(ATTRIBUTES).join(', ')})`)
  }
  return read(entry)
}

function parseInteger(text: string): number {
  if (!/^-?\d{1,9}$/.test(text)) throw new AddressTemplateError(`"${text}" is not an integer`)
  return Number(text)
}

/**
 * Implements the `math` template function. The selector determines the operation:
 * - `address` adds an offset to the address.
 * - `network` selects the address at an offset from the start or end of the network.
 * - `mask` changes the prefix length.
 */
function applyMath(entry: NetworkAddress, selector: string, operation: string): NetworkAddress {
  const { network } = entry
  if (selector === 'mask') {
    const prefixBits = parseInteger(operation)
    if (prefixBits < 0 || prefixBits > network.bits)
      throw new AddressTemplateError(`a mask of ${operation} bits is out of range`)
    const changed = containingNetwork(numberOf(entry.address), network.bits, prefixBits)
    return { ...entry, address: textOf(changed.first, network), network: changed }
  }
  if (!/^[+-]\d{1,39}$/.test(operation))
    throw new AddressTemplateError(`"${operation}" is not an offset such as "+5" or "-5"`)
  const offset = BigInt(operation.replace('+', ''))
  if (selector !== 'address' && selector !== 'network') {
    throw new AddressTemplateError(`unknown math selector "${selector}" (supported: address, network, mask)`)
  }
  const from =
    selector === 'address' ? numberOf(entry.address) : offset < 0n ? lastAddressInNetwork(network) + 1n : network.first
  const address = formatIpNumber(from + offset, network.bits)
  if (address === undefined || (selector === 'network' && !isInNetwork(address, network))) {
    throw new AddressTemplateError(`offset "${operation}" from ${entry.address} is out of range`)
  }
  const { value } = parseIpToNumber(address) ?? { value: 0n }
  return { ...entry, address, network: containingNetwork(value, network.bits, network.prefixBits) }
}
