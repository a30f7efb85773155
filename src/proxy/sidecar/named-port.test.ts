/**
 * Tests which port an SNI selects. Envoy gets the same rules.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '#base'
import { BuiltInSidecarConfig, sniForEndpointSelector } from '#mesh'
import { configForServerName } from './named-port.ts'

const TRUST_DOMAIN = 'trust.consul'
/** Includes the words of the SNI grammar, and names that are prefixes of each other. */
const WORDS = ['api', 'api-2', 'a', 'port', 'pod', 'default', 'internal', 'dc1']

test('a shared sidecar serves exactly the SNIs of its own service, pod and ports', () => {
  const random = seededRandom(36)
  const word = () => WORDS[random.int(WORDS.length)]!
  for (let round = 0; round < 200; round++) {
    const [Service, Host, Name] = [word(), word(), word()]
    const Public = {
      Shared: true,
      Host,
      Protocol: 'tcp',
      LocalApp: { Port: 80 },
      Ports: [{ Name, Port: 81, Protocol: 'http' }],
    }
    const plain = { Service, Datacenter: 'dc1', TrustDomain: TRUST_DOMAIN, Public }
    const config = BuiltInSidecarConfig.fromJson(plain, '', { unknownKeys: 'refuse' })
    for (let call = 0; call < 30; call++) {
      const among = (...usual: readonly string[]) => usual[random.int(usual.length + 1)] ?? word()
      const [service, host, port, subset] = [among(Service), among('', Host), among('', Name), among('')]
      const sni = sniForEndpointSelector(TRUST_DOMAIN, { service, host, port, subset, datacenter: 'dc1' })
      const isServed = service === Service && ['', Host].includes(host) && ['', Name].includes(port)
      const selected = configForServerName(config, call % 2 === 0 ? sni : sni.toUpperCase())?.Public
      const expected = port === '' ? [80, 'tcp'] : [81, 'http']
      assert.deepEqual(selected && [selected.LocalApp.Port, selected.Protocol], isServed ? expected : undefined, sni)
    }
  }
})
