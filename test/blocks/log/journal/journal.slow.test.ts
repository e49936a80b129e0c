import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { inspect } from 'node:util'
import {
  clusterAuthority,
  DEFAULT_LIFETIME_MS,
  type Decider,
  type EvictionBook,
  evictionBook,
  federationOf,
  membership,
  operators,
  parseTrustDomain,
  recoveries,
} from 'leastwise/identity/parts'
import { decodeEvent, encodeEvent, generateUnlockKey, openJournal } from 'leastwise/raftlog/node'
import {
  assignmentsOf,
  catalogueHistory,
  type SecretCatalogueEvent,
  type SecretCatalogueState,
  secretCatalogue,
} from 'leastwise/secrets/parts'
import { tokenRegistry } from 'leastwise/tokens/parts'
import { describe, expect, it } from 'vitest'
import { formatSpiffeBundle } from '../../../../packages/identity/src/services/federation/bundle.ts'
import { bytesOf, createSecret, grantTask, textOf } from '../../../packages/secrets/catalogue/catalogue-driver.ts'
import { copyData } from '../../../support/copy-data.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { testCluster, testNodeId } from '../../../support/test-authority.ts'
import { collectWarnings } from '../../../support/warnings.ts'
import { ofNode } from '../../membership/support/eviction-support.ts'
import { crossed, start, testRoot } from '../../membership/support/rotation-support.ts'

const unlockKey = generateUnlockKey()
const newDirectory = (): string => join(tempDir(), 'journal')
const filesOf = (directory: string): Record<string, Buffer> =>
  Object.fromEntries(
    [
      'keys',
      ...readdirSync(join(directory, 'log'))
        .filter((name) => /^\d+\.(log|snap)$/.test(name))
        .map((name) => `log/${name}`),
    ].map((name) => [name, readFileSync(join(directory, name))]),
  )

const { root, rootKey, clusterId, now } = await testCluster()
const nodeId = testNodeId(1)
const mint = { type: 'mint', id: nodeId, role: 'worker', secretHash: 'a'.repeat(64), now, ttlMs: 3_600_000, maxUses: 1 }
const redeem = (number: number) => ({
  type: 'redeem',
  secretHash: mint.secretHash,
  publicKeyHash: String(number).repeat(64),
  nodeId: testNodeId(number),
  now,
})
const nextRoot = await testRoot('next', now)
const crossSigned = await crossed(nextRoot, { certificate: root, privateKey: rootKey }, now)
const document = formatSpiffeBundle({ sequence: 1n, refreshHintMs: null, roots: [root] })

describe('a journal', () => {
  it.each<readonly [string, unknown, readonly object[]]>([
    [
      'secretCatalogue',
      secretCatalogue,
      [createSecret('s1', 'db'), grantTask('t1', 'n1', 's1'), { type: 'update', id: 's1', value: bytesOf('new'), now }],
    ],
    ['tokenRegistry', tokenRegistry, [mint, redeem(2)]],
    [
      'evictionBook',
      evictionBook,
      [1, 2].map((number) => ({ type: 'add', evictions: [ofNode(testNodeId(number), now)] })),
    ],
    [
      'membership',
      membership,
      [1, 2].map((number) => ({
        type: 'admit',
        nodeId: testNodeId(number),
        role: 'worker',
        csr: 'csr',
        publicKeyHash: String(number).repeat(64),
        now,
      })),
    ],
    [
      'operators',
      operators,
      [
        { type: 'admit', operatorId: nodeId, name: 'ops', now },
        { type: 'evict', operatorId: nodeId, reason: 'left', now },
      ],
    ],
    [
      'recoveries',
      recoveries,
      [
        { type: 'claim-recovery', nodeId, serial: '01', now },
        { type: 'approve-recovery', nodeId, now },
      ],
    ],
    [
      'clusterAuthority',
      clusterAuthority,
      [
        { type: 'found', clusterId, certificate: root.pem, privateKey: rootKey, lifetimeMs: DEFAULT_LIFETIME_MS, now },
        { type: 'set-lifetime', lifetimeMs: 2 * DEFAULT_LIFETIME_MS },
        start(nextRoot, crossSigned, now),
      ],
    ],
    [
      'federationOf',
      federationOf(parseTrustDomain('own.example')),
      ['a.example', 'b.example'].map((trustDomain) => ({ type: 'federate', trustDomain, document, now })),
    ],
  ])('stores the state of %s, both as events and as a snapshot', async (name, given, commands) => {
    const warnings = collectWarnings()
    const decider = given as Decider<unknown, object, unknown>
    const comparable = (state: unknown): unknown =>
      given === secretCatalogue ? [...catalogueHistory(state as SecretCatalogueState)] : state
    let replayed = 0
    const evolve = (state: unknown, event: unknown): unknown => {
      replayed += 1
      return decider.evolve(state, event)
    }
    const options = { directory: newDirectory(), ...decider, evolve, unlockKey }
    let expected = decider.initial
    for (const command of commands) {
      expected = decider.decide(expected, command).reduce(decider.evolve, expected)
      const journal = await openJournal(options)
      await journal.commit(command)
      await journal.close()
      const fromEvents = await openJournal(options)
      expect(comparable(fromEvents.state)).toEqual(comparable(expected))
      const refusal = await fromEvents.lock({ unlockKey }).catch((error: unknown) => (error as { code: string }).code)
      expect(refusal).toBe(name === 'federationOf' ? 'STATE_NOT_KEPT' : undefined)
      await fromEvents.close()
      replayed = 0
      await using fromSnapshot = await openJournal(options)
      expect(comparable(fromSnapshot.state)).toEqual(comparable(expected))
      // A federation holds parsed certificates, so its snapshot keeps the events.
      expect(replayed > 0).toBe(name === 'federationOf')
    }
    expect(warnings()).toEqual([])
  })

  it('decides concurrent commands one after the other', async () => {
    await using journal = await openJournal({ directory: newDirectory(), ...tokenRegistry })
    const results = await Promise.allSettled(
      [mint, redeem(2), redeem(3)].map(async (command) => await journal.commit(command as never)),
    )
    expect(results).toMatchObject([
      { status: 'fulfilled' },
      { status: 'fulfilled' },
      { reason: { code: 'TOKEN_EXHAUSTED' } },
    ])
  })

  it('stores all events of a command or none', async () => {
    const evolve = (list: readonly string[], event: string): readonly string[] => {
      if (event === 'refused') throw new Error('refused')
      return [...list, event]
    }
    const options = {
      directory: newDirectory(),
      initial: [],
      decide: (_list: readonly string[], events: readonly string[]) => events,
      evolve,
    }
    const journal = await openJournal(options)
    expect(await journal.commit(['a', 'b'])).toEqual(['a', 'b'])
    await expect(journal.commit(['c', 'refused'])).rejects.toThrow('refused')
    await expect(journal.commit('text' as never)).rejects.toThrow(TypeError)
    expect(await journal.commit([])).toEqual(['a', 'b'])
    await journal.close()
    await using again = await openJournal(options)
    expect(again.state).toEqual(['a', 'b'])
  })

  it('is locked from its creation, and shows no secret on disk or in a printed state', async () => {
    const options = { directory: newDirectory(), ...secretCatalogue }
    await (await openJournal({ ...options, unlockKey })).close()
    await expect(openJournal(options)).rejects.toMatchObject({ code: 'KEYS_LOCKED' })
    await expect(openJournal({ ...options, unlockKey: generateUnlockKey() })).rejects.toMatchObject({
      code: 'KEYS_WRONG',
    })
    const journal = await openJournal({ ...options, unlockKey: `KEY="${unlockKey}"\r\n` })
    await journal.commit(createSecret('s1', 'db', 'correct horse'))
    await expect(journal.append({ type: 'value-updated', id: 's1', value: '1234' } as never)).rejects.toThrow(TypeError)
    await journal.lock({ unlockKey })
    await journal.close()
    expect(Buffer.concat(Object.values(filesOf(options.directory))).toString('latin1')).not.toMatch(
      /correct horse|Y29ycmVjdCBob3JzZQ/,
    )
    await using again = await openJournal({ ...options, unlockKey })
    expect(`${inspect(again.state, { depth: null, showHidden: true })}${JSON.stringify(again.state)}`).not.toMatch(
      /Uint8Array|99/,
    )
    await again.commit(createSecret('s2', 'other'))
    // An update to the present value gives no event.
    const sameValue = { type: 'update', id: 's1', value: bytesOf('correct horse'), now: Date.now() } as const
    expect(secretCatalogue.decide(again.state, sameValue)).toEqual([])
  })

  it('opens a stored journal with catalogues inside a larger state', async () => {
    interface State {
      readonly tenants: ReadonlyMap<string, SecretCatalogueState>
      readonly book: EvictionBook
    }
    const eviction = ofNode(nodeId, 1_800_000_000_000)
    const book = evictionBook
      .decide(evictionBook.initial, { type: 'add', evictions: [eviction] })
      .reduce(evictionBook.evolve, evictionBook.initial)
    const evolve = ({ tenants }: State, [tenant, event]: readonly [string, SecretCatalogueEvent]): State => ({
      tenants: new Map(tenants).set(
        tenant,
        secretCatalogue.evolve(tenants.get(tenant) ?? secretCatalogue.initial, event),
      ),
      book,
    })
    const decider = { initial: { tenants: new Map(), book: evictionBook.initial } as State, evolve }
    const path = join(import.meta.dirname, '../../../vectors/raftlog/journal-with-catalogue.json')
    if (process.env['UPDATE_VECTORS'] === '1') {
      const directory = newDirectory()
      const journal = await openJournal({ directory, ...decider, unlockKey })
      for (const command of [createSecret('s1', 'db', 'correct horse'), grantTask('t1', 'n1', 's1')])
        for (const event of secretCatalogue.decide(journal.state.tenants.get('a') ?? secretCatalogue.initial, command))
          await journal.append(['a', event])
      await journal.lock({ unlockKey })
      await journal.close()
      const files = Object.entries(filesOf(directory)).map(([name, bytes]) => [name, bytes.toString('base64')] as const)
      writeFileSync(
        path,
        `${JSON.stringify({ key: unlockKey.slice('SWMKEY-1-'.length), files: Object.fromEntries(files) }, null, 2)}\n`,
      )
    }
    const stored = JSON.parse(readFileSync(path, 'utf8')) as { key: string; files: Record<string, string> }
    const directory = newDirectory()
    for (const [name, text] of Object.entries(stored.files)) {
      mkdirSync(dirname(join(directory, name)), { recursive: true, mode: 0o700 })
      writeFileSync(join(directory, name), Buffer.from(text, 'base64'), { mode: 0o600 })
    }
    await using journal = await openJournal({ directory, ...decider, unlockKey: `SWMKEY-1-${stored.key}` })
    expect(assignmentsOf(journal.state.tenants.get('a')!, 'n1').secrets[0]?.value.expose(textOf)).toBe('correct horse')
    expect(journal.state.book).toEqual(book)
  })
})

it('encodeEvent keeps what JSON would change, and decodeEvent refuses other bytes', () => {
  const event = { value: bytesOf('1234'), at: new Date(0), serial: 1n, names: new Set(['a']), text: { $bytes: 'text' } }
  expect(decodeEvent(encodeEvent(event))).toEqual(event)
  expect(() => encodeEvent({ at: Number.NaN })).toThrow(TypeError)
  expect(() => decodeEvent('{}' as never)).toThrow(TypeError)
  expect(() => decodeEvent(encodeEvent(event).subarray(1))).toThrowCode('JOURNAL_UNREADABLE')
})

describe('a journal after a mistake of the operator', () => {
  const counter = { initial: 0, evolve: (count: number) => count + 1 }

  it('acknowledges no event after its open directory was replaced with a backup', async () => {
    const [directory, backup] = [newDirectory(), newDirectory()]
    const journal = await openJournal({ directory, ...counter })
    await journal.append('in the backup')
    cpSync(directory, backup, { recursive: true, filter: (path) => !path.includes('LOCK') })
    rmSync(directory, { recursive: true })
    copyData(backup, directory)
    await expect(journal.append('would be lost')).rejects.toThrowCode('LOG_MISSING')
    await expect(journal.append('would be lost too')).rejects.toThrowCode('LOG_MISSING')
    expect(journal.state).toBe(1)
    await journal.close()
  })

  it('acknowledges no event after its open directory was removed', async () => {
    const directory = newDirectory()
    const journal = await openJournal({ directory, ...counter })
    await journal.append('stored')
    rmSync(directory, { recursive: true })
    await expect(journal.append('would be lost')).rejects.toThrowCode('LOG_MISSING')
    await journal.close()
  })

  it.each([1, 3_000_000])('closes after its directory was removed, with an event of %i bytes', async (bytes) => {
    const directory = newDirectory()
    const journal = await openJournal({ directory, ...counter })
    await journal.append('a'.repeat(bytes))
    rmSync(directory, { recursive: true })
    await expect(journal.close()).resolves.toBeUndefined()
  })
})
