/**
 * Tests what the controller does while the release's CA nears its end.
 */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { test } from 'node:test'
import { DAY_MS, ManualClock, silentLogger, systemClock, systemRandom } from '#base'
import { CertificateExpiryTracker } from '#ca'
import { eventually } from '../../../../test/support/eventually.ts'
import { KubeServer } from '../../../../test/support/kube-api.ts'
import { KubeApi } from '../../api/kube-api.ts'
import { secretNames } from '../../api/object-names.ts'
import { ControllerSettings } from '../settings.ts'
import { reconcileServerCertificates, reconcileWebhookCertificate } from './certificates.ts'
import { checkCertificateExpiry } from './expiry.ts'
import { KubeSecretStore } from './secrets.ts'

const SETTINGS = ControllerSettings.fromJson(
  {
    ...{ name: 'consul', release: 'consul', namespace: 'mesh', datacenter: 'dc1', domain: 'consul' },
    servers: { certificates: true },
  },
  '',
  { unknownKeys: 'skip' },
)

test('the controller reports its CA months ahead, and issues no certificate beyond it', async (context) => {
  const kube = await KubeServer.start(context)
  const end = new AbortController()
  context.after(() => end.abort())
  const names = secretNames(SETTINGS)
  const watched = [names.caCert.secretName, names.caKey.secretName, names.serverCert, names.webhookCert]
  const api = new KubeApi(kube.optionsOf('controller'))
  const dependencies = { api, clock: systemClock, random: systemRandom, log: silentLogger, signal: end.signal }
  const secrets = new KubeSecretStore(SETTINGS, watched, dependencies)
  await secrets.ready
  const clock = new ManualClock()
  const check = () => checkCertificateExpiry(names, secrets, new CertificateExpiryTracker(), clock.wallMs())
  const held = (secretName: string) => new X509Certificate(secrets.required({ secretName, secretKey: 'tls.crt' }))
  const reconcile = () =>
    eventually('the certificates are current', async () => {
      await reconcileServerCertificates(SETTINGS, names, { secrets, clock })
      assert.ok(await reconcileWebhookCertificate(SETTINGS, names, { secrets, clock }))
      assert.ok(held(names.serverCert).validToDate.getTime() > clock.wallMs())
    })

  await reconcile()
  check()
  clock.advance(360 * DAY_MS)
  assert.throws(check, { code: 'CERTIFICATE_NOT_RENEWED' })
  clock.advance(1_340 * DAY_MS)
  await reconcile()
  assert.throws(check, { code: 'LOCAL_CA_ENDS', message: /"Consul Agent CA" in Secret "consul-ca-cert"/ })
  const last = held(names.serverCert)
  assert.equal(last.validTo, held(names.caCert.secretName).validTo)
  clock.advance(120 * DAY_MS)
  await reconcile()
  assert.equal(held(names.serverCert).serialNumber, last.serialNumber)
})
