/**
 * Tests address templates on a multi-homed host: documented examples, invalid templates and fuzzing.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '#base'
import { expandAddressTemplates, MAX_TEMPLATE_CHARACTERS } from './address-template.ts'
import type { HostEnvironment } from './files.ts'

const entry = (name: string, cidr: string) => {
  const address = cidr.split('/')[0] ?? ''
  return { name, address, cidr, family: address.includes(':') ? 'IPv6' : 'IPv4', internal: name === 'lo' } as const
}
const machine: HostEnvironment = {
  hostname: () => 'n',
  addresses: () => [
    entry('lo', '127.0.0.1/8'),
    entry('lo', '::1/128'),
    entry('eth0', '192.168.7.20/24'),
    entry('eth0', 'fe80::1/64'),
    entry('eth0', '2a00:1450::5/64'),
    entry('eth1', '10.1.2.3/16'),
    entry('eth1', '198.41.0.4/30'),
    entry('eth10', '172.16.0.9/12'),
  ],
  defaultInterface: () => 'eth0',
  interfaceFlags: (name) => (name === 'eth10' ? 0x10 : name === 'lo' ? 0 : 0x1002),
}
const expanded = (text: string) => {
  const result = expandAddressTemplates(text, machine)
  return 'text' in result ? result.text : assert.fail(result.problem)
}
const problem = (text: string) => {
  const result = expandAddressTemplates(text, machine)
  return 'problem' in result ? result.problem : assert.fail(result.text)
}

test('expandAddressTemplates() supports the single-address and multi-address source functions', () => {
  const cases: Record<string, string> = {
    GetPrivateIP: '192.168.7.20',
    GetPublicIP: '2a00:1450::5',
    GetPrivateIPs: '172.16.0.9 10.1.2.3 192.168.7.20',
    GetPublicIPs: '198.41.0.4 2a00:1450::5',
    'GetInterfaceIP "eth1"': '10.1.2.3',
    'GetInterfaceIPs "eth1"': '10.1.2.3 198.41.0.4',
    'GetInterfaceIP "eth1.$"': '172.16.0.9',
    'GetInterfaceIP "nope"': '',
  }
  for (const [template, expected] of Object.entries(cases))
    assert.equal(expanded(`{{ ${template} }}`), expected, template)
  assert.equal(expanded('{{GetPrivateIP}}:8301'), '192.168.7.20:8301')
  assert.equal(expanded('a {{- GetPrivateIP -}} b'), 'a192.168.7.20b')
  assert.equal(expanded('10.0.0.1'), '10.0.0.1')
})

test('expandAddressTemplates() filters, sorts and computes addresses in pipelines', () => {
  const cases: [pipeline: string, expected: string][] = [
    ['GetAllInterfaces | include `network` `127.0.0.0/8` | attr `address`', '127.0.0.1'],
    [
      'GetAllInterfaces | include "name" "^eth" | exclude "type" "ipv6" | join "address" " "',
      '192.168.7.20 10.1.2.3 198.41.0.4 172.16.0.9',
    ],
    [
      'GetAllInterfaces | include "network" "10.0.0.0/8|172.16.0.0/12" | sort "-address" | attr "address"',
      '172.16.0.9',
    ],
    ['GetAllInterfaces | include "rfc" "1918" | sort "size,name" | join "name" ","', 'eth10,eth1,eth0'],
    ['GetAllInterfaces | include "flag" "loopback|up" | include "type" "IPv4" | attr "type"', 'IPv4'],
    ['GetAllInterfaces | include "flags" "point-to-point" | attr "name"', 'eth10'],
    ['GetAllInterfaces | exclude "flag" "forwardable" | join "address" " "', '127.0.0.1 ::1 fe80::1'],
    ['GetAllInterfaces | include "size" "30" | attr "string"', '198.41.0.4/30'],
    ['GetAllInterfaces | include "address" "^10[.]" | math "network" "+5" | attr "address"', '10.1.0.5'],
    ['GetAllInterfaces | include "address" "^10[.]" | math "network" "-2" | attr "address"', '10.1.255.254'],
    ['GetAllInterfaces | include "address" "^10[.]" | math "address" "-3" | attr "address"', '10.1.2.0'],
    ['GetAllInterfaces | include "address" "^10[.]" | math "mask" "24" | attr "network"', '10.1.2.0/24'],
    ['GetDefaultInterfaces | limit 2 | offset 1 | attr "address"', 'fe80::1'],
    ['GetPrivateInterfaces | attr "netmask"', '255.255.255.0'],
    ['GetPublicInterfaces | attr "network"', '2a00:1450::/64'],
    ['GetAllInterfaces | unique "name" | join "name" " "', 'lo eth0 eth1 eth10'],
    ['attr "broadcast" (GetPrivateInterfaces | limit 1)', '192.168.7.255'],
    ['GetPrivateInterfaces | attr "first_usable"', '192.168.7.1'],
    ['GetPrivateInterfaces | attr "last_usable"', '192.168.7.254'],
    ['GetPrivateInterfaces | attr "size"', '256'],
    ['GetPrivateInterfaces | attr "flags"', 'up|broadcast|multicast'],
  ]
  for (const [pipeline, result] of cases) assert.equal(expanded(`{{ ${pipeline} }}`), result, pipeline)
})

test('expandAddressTemplates() accepts the examples from the `agent` reference', () => {
  const all = (flags: string) => `{{ GetAllInterfaces | include "flags" "${flags}" | join "address" " " }}`
  assert.equal(
    expanded(`{{ GetPrivateInterfaces | exclude "type" "ipv6" | join "address" " " }} ${all('loopback')}`),
    '192.168.7.20 127.0.0.1 ::1',
  )
  assert.equal(expanded('{{ GetPrivateInterfaces | exclude "name" "br.*" | join "address" " " }}'), '192.168.7.20')
  assert.equal(
    expanded('{{ GetAllInterfaces | include "name" "^eth" | include "flags" "forwardable|up" | attr "address" }}'),
    '192.168.7.20',
  )
})

test('expandAddressTemplates() explains why a template is invalid', () => {
  const cases: [template: string, message: RegExp][] = [
    ['{{ GetNothing }}', /unknown function "GetNothing" \(supported: GetAllInterfaces/],
    ['{{ constructor }}', /unknown function "constructor"/],
    ['{{ GetAllInterfaces', /missing "}}"/],
    ['{{ GetAllInterfaces }}', /the result is a list of addresses; select an attribute/],
    ['{{ GetAllInterfaces | }}', /expected a function/],
    ['{{ GetPrivateIP ) }}', /unexpected "\)"/],
    ['{{ attr "name" (GetAllInterfaces }}', /missing "\)"/],
    ['{{ GetAllInterfaces | attr "nme" }}', /unknown attribute "nme"/],
    ['{{ GetAllInterfaces | include "rfc" "1" | attr "name" }}', /unknown RFC "1"/],
    ['{{ GetAllInterfaces | include "name" "(" | attr "name" }}', /"\(" is not a valid regular expression/],
    ['{{ GetAllInterfaces | sort "color" | attr "name" }}', /unknown sort key "color"/],
    ['{{ GetAllInterfaces | math "network" "+99999" | attr "name" }}', /offset .* from .* is out of range/],
    ['{{ GetAllInterfaces | attr "name" | attr "name" }}', /a filter takes one argument and a list of addresses/],
    ['{{ range . }}', /unexpected "\. }}"/],
    [`{{ ${'('.repeat(100)}`, /nested too deeply/],
    [`{{ ${' '.repeat(MAX_TEMPLATE_CHARACTERS)} }}`, /longer than 4096/],
  ]
  for (const [template, message] of cases) assert.match(problem(template), message, template)
})

test('expandAddressTemplates() fuzz: any input is expanded or rejected with a message', () => {
  const random = seededRandom(3)
  const words =
    'GetAllInterfaces GetPrivateIP GetInterfaceIPs include exclude sort unique limit offset math attr join | | | ( ) {{ }} -}} ' +
    '"name" "address" "network" "mask" "type" "rfc" "6890" "+5" "-999999999999999999999" "0" `eth` "\\\\q" "a|" 1 -3 99999999999999999 . $x :='
  const list = words.split(' ')
  for (let round = 0; round < 4000; round++) {
    const text = Array.from({ length: random.int(14) }, () => list[random.int(list.length)]).join(' ')
    const result = expandAddressTemplates(`{{ GetAllInterfaces | ${text} }}`, machine)
    assert.ok('text' in result || result.problem.length < 1000, text)
  }
})
