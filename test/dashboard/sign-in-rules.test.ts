import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite } from 'uvu'
import { ATTEMPT_MS, newAttempt, resumedAttempt } from '../../dashboard/auth/oidc/attempt.ts'
import { identityOf } from '../../dashboard/auth/oidc/claims.ts'
import { dashboardOptions } from '../../dashboard/options.ts'
import { personToken } from '../../server/credentials/person-token.ts'
import { DashboardRig, TOKEN } from '../support/dashboard/dashboard-rig.ts'
import { simulated } from '../support/dashboard/simulated-nodes.ts'

const test = suite('the rules of a sign-in')
const folder = mkdtempSync(join(tmpdir(), 'sign-in-'))
const secretFile = join(folder, 'secret')
writeFileSync(secretFile, 'secret\n', { mode: 0o600 })
test.after(() => rmSync(folder, { recursive: true }))

const BASE = { listen: '127.0.0.1:1', data: folder, 'tokens-file': 't', shardmasters: 'http://a' }
const GOOD = {
  advertise: 'https://kv.example',
  'peer-token-file': 'p',
  'oidc-issuer': 'https://127.0.0.1:1/realm/',
  'oidc-client-id': 'kv',
  'oidc-client-secret-file': secretFile,
  'oidc-roles': 'reader=dev, admin=ops,writer=Domain Users,monitor=cn=noc\\,ou=x',
}
const ANN = { email: 'ann@example.org', email_verified: true }

function setupOf(flags: object) {
  const given = Object.entries({ ...BASE, ...flags }).filter(([, text]) => text !== null)
  return dashboardOptions(given.map(([name, text]) => `--${name}=${text}`)).oidc
}

function outcomeOf(sources: object[], flags: object = {}): string {
  const { denial, name, role } = identityOf(sources, setupOf({ ...GOOD, ...flags }))
  return denial ?? `${name} ${role}`
}

async function withRig(
  oidc: object | null,
  work: (rig: DashboardRig, logged: string[]) => Promise<void>,
) {
  const logged = []
  const more = {
    oidc,
    peerTokens: () => ['peer'],
    log: (...line) => logged.push(JSON.stringify(line)),
  }
  const rig = new DashboardRig(simulated(4, 1), null, [], undefined, more)
  try {
    await work(rig, logged)
    assert.deepEqual(rig.faults, [])
  } finally {
    await rig.stop()
  }
}

test('it is off until it is configured', async () => {
  assert.equal(setupOf({}), null)
  await withRig(null, async rig => {
    assert.doesNotMatch(await (await rig.get('/login')).text(), /sign.in/i)
    for (const path of ['/login/oidc', '/login/callback'])
      assert.match((await rig.get(path)).headers.get('location'), /^\/login\?to=/)
  })
})

test('a mistake is named, and never quotes what may be the secret', () => {
  const cases = [
    [{ advertise: null }, /SHARDGLASS_ADVERTISE is required/],
    [{ 'peer-token-file': null }, /--peer-token-file is required/],
    [{ 'oidc-issuer': null }, /--oidc-issuer is required/],
    [{ 'oidc-issuer': 'id.example' }, /https:/],
    [{ 'oidc-issuer': 'http://id.example' }, /https:/],
    [{ 'oidc-roles': null }, /--oidc-roles is required/],
    [{ 'oidc-roles': 'admin=ops,sre' }, /ROLE=GROUP/],
    [{ 'oidc-roles': 'admin=ops,raeder=dev' }, /ROLE=GROUP/],
    [{ 'oidc-roles': 'admin=' }, /ROLE=GROUP/],
    [{ 'oidc-roles': 'backup=ops' }, /ROLE=GROUP/],
    [{ 'oidc-login-for': '2d' }, /1min to 24h/],
    [{ 'oidc-client-secret-file': '~/s3cr3t' }, /must be a path/],
  ]
  for (const [flags, pattern] of cases) {
    const { mistake } = setupOf({ ...GOOD, ...flags })
    assert.match(mistake, pattern)
    assert.doesNotMatch(mistake, /s3cr3t/)
  }
  assert.equal(setupOf({ ...GOOD, 'oidc-login-for': '8h' }).oidcLoginFor, 8 * 3_600_000)
  assert.equal(setupOf(GOOD).oidcIssuer.href, GOOD['oidc-issuer'])
})

test('after a mistake the login page names it, and takes tokens', () =>
  withRig(setupOf({ ...GOOD, 'oidc-roles': 'ops' }), async rig => {
    assert.match(await (await rig.get('/login')).text(), /The sign-in is off: --oidc-roles must/)
    assert.equal((await rig.get('/login/oidc')).status, 503)
    assert.equal((await rig.get('/runbook', await rig.login(TOKEN.admin))).status, 200)
  }))

test('a secret in place of its path is named in the log and at a sign-in, but not quoted', () =>
  withRig(setupOf({ ...GOOD, 'oidc-client-secret-file': 's3cr3t' }), async (rig, logged) => {
    const atStart = logged.join()
    for (const text of [atStart, await (await rig.get('/login/oidc')).text()]) {
      assert.match(text, /SHARDGLASS_OIDC_CLIENT_SECRET_FILE cannot be used/)
      assert.doesNotMatch(text, /s3cr3t/)
    }
  }))

test('it is off while a node of an older release responds', () =>
  withRig(setupOf(GOOD), async rig => {
    await rig.login(TOKEN.admin)
    const pageWith = async (oldest: number) => {
      for (const [at, [url, status]] of [...rig.cluster.statuses].entries()) {
        const rules = { current: 6, newest: at === 1 ? oldest : 7 }
        rig.cluster.statuses.set(url, { ...status, rules })
      }
      await rig.poll()
      return (await rig.get('/login')).text()
    }
    assert.match(await pageWith(6), /off until all nodes run release 0\.7\.0/)
    assert.match(await pageWith(7), /Sign in at 127\.0\.0\.1:1/)
  }))

test("the login form takes no person's token", () =>
  withRig(setupOf(GOOD), async rig => {
    const token = personToken({ name: 'oidc:ann', role: 'admin', expiresAt: 2 ** 50 }, 'peer')
    assert.equal((await rig.post('/login', { token })).status, 403)
  }))

test('a browser without the cookie finishes no attempt', () =>
  withRig(setupOf({ ...GOOD, 'oidc-roles': null }), async rig => {
    const { state } = newAttempt('', '/', rig.nowMs)
    const name = (await rig.login(TOKEN.admin)).cookie.split('=')[0]
    for (const cookie of ['', `${name}_sign_in=`]) {
      const response = await rig.get(`/login/callback?code=c&state=${state}`, { cookie })
      assert.match(await response.text(), /begun in another browser/)
    }
  }))

test('an attempt belongs to one browser, for a limited time', () => {
  const attempt = newAttempt('own', '/keys?key=private', 0)
  assert.deepEqual(resumedAttempt('own', attempt.state, ATTEMPT_MS - 1), attempt)
  assert.equal(resumedAttempt('own', attempt.state, ATTEMPT_MS), null)
  assert.equal(resumedAttempt('other', attempt.state, 0), null)
  assert.doesNotMatch(`${Buffer.from(attempt.state, 'base64url')}`, /private/)
  const next = newAttempt('own', attempt.to, 0)
  for (const field of ['state', 'nonce', 'verifier']) assert.notEqual(next[field], attempt[field])
  assert.equal(newAttempt('own', `/keys?key=${'k'.repeat(2_000)}`, 0).to, '/keys')
})

test('groups may be a string, a list or nested, and the strongest role counts', () => {
  const cases = [
    ['groups', { groups: 'dev' }, 'reader'],
    ['groups', { groups: 'Domain Users' }, 'writer'],
    ['groups', { groups: ['cn=noc,ou=x'] }, 'monitor'],
    ['groups', { groups: ['dev', 7, null, 'ops', 'Domain Users'] }, 'admin'],
    ['realm_access.roles', { realm_access: { roles: ['ops'] } }, 'admin'],
    ['access.kv.example.roles', { access: { 'kv.example': { roles: ['dev'] } } }, 'reader'],
    ['https://example.org/groups', { 'https://example.org/groups': ['dev'] }, 'reader'],
  ]
  for (const [claim, claims, role] of cases) {
    const flags = { 'oidc-groups-claim': claim }
    assert.equal(outcomeOf([{ ...ANN, ...claims }], flags), `oidc:ann@example.org ${role}`)
    assert.equal(outcomeOf([ANN, claims], flags), `oidc:ann@example.org ${role}`)
  }
})

test('nobody has a role without a listed group', () => {
  for (const groups of [[], '', 'devops', 'ops dev', ['OPS', '/ops', 'admin'], [['ops']]])
    assert.match(outcomeOf([{ ...ANN, groups }]), /is in no group of SHARDGLASS_OIDC_ROLES/)
  for (const groups of [undefined, null, true, { ops: true }])
    assert.match(outcomeOf([{ ...ANN, groups }]), /"groups".*Its claims are: email, email_verified/)
  const overage = { ...ANN, _claim_names: { groups: 'src1' } }
  assert.match(outcomeOf([overage]), /more groups than the provider sends/)
})

test('an e-mail address counts only if the same source says that it is verified', () => {
  const groups = ['ops']
  for (const email_verified of [false, 'false', undefined])
    assert.match(outcomeOf([{ ...ANN, email_verified, groups }]), /address is verified/)
  assert.match(outcomeOf([{ ...ANN, email_verified: 'true', groups }]), /ann@example.org admin/)
  assert.equal(outcomeOf([{ email: 'boss@x', groups }, ANN]), 'oidc:ann@example.org admin')
  const byAddress = { 'oidc-name-claim': 'sub', 'oidc-groups-claim': 'email' }
  assert.match(outcomeOf([{ sub: 'u', email: 'ops' }], byAddress), /address is verified/)
  const byUser = { 'oidc-name-claim': 'preferred_username' }
  assert.equal(outcomeOf([{ preferred_username: 'ann', groups }], byUser), 'oidc:ann admin')
  assert.match(outcomeOf([{ preferred_username: ' ', groups }], byUser), /NAME_CLAIM/)
})

test.run()
