import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import * as fc from 'fast-check'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { createTrust, findTarget, openTrust } from '../../../blocks/trust/src/index.ts'
import { createKey, DAY, type Forge, forge, NOW, type TestDelegation, type TestKey, type TestRole } from './forge.ts'

interface Updater {
  readonly refresh: () => Promise<void>
  readonly getTargetInfo: (name: string) => Promise<{ readonly hashes: Readonly<Record<string, string>> } | undefined>
}
interface TufJs {
  readonly Updater: new (options: object) => Updater
}
interface TufJsErrors {
  readonly DownloadHTTPError: new (message: string, status: number) => Error
}

const title = 'tuf-js 6 and this package'
const NAMES = ['app', 'team-app', 'team-x', 'other']

/** What a repository does wrong in one role, if anything. */
const faults = {
  none: () => undefined,
  'signed by another': (role: TestRole) => {
    role.signers = [createKey('tuf')]
  },
  'not signed': (role: TestRole) => {
    role.signers = []
  },
  'one of three': (role: TestRole) => {
    role.signers = role.keys.slice(2)
    role.threshold = 2
  },
  'two of three': (role: TestRole) => {
    role.signers = role.keys.slice(1)
    role.threshold = 2
  },
  expired: (role: TestRole) => {
    role.expires = NOW - 1000
  },
  older: (role: TestRole) => {
    role.version -= 15
  },
  'much newer': (role: TestRole) => {
    role.version += 5
  },
} satisfies Record<string, (role: TestRole) => void>
const fault = fc.constantFrom(...(Object.keys(faults) as (keyof typeof faults)[]), 'none', 'none', 'none', 'none')

const threeKeys = (): readonly TestKey[] => [createKey('tuf'), createKey('tuf'), createKey('tuf')]

/** A delegation of one publication. */
interface Plan {
  readonly name: string
  readonly paths: readonly string[]
  readonly terminating: boolean
  readonly names: readonly string[]
  readonly fault: keyof typeof faults
  readonly delegations: readonly Plan[]
}

const plan = (depth: number): fc.Arbitrary<Plan> =>
  fc.record({
    name: fc.constantFrom('a', 'b', 'c', 'd').map((letter) => `${letter}${depth}`),
    paths: fc.subarray(['*', 'team-*', 'team-?', 'other'], { minLength: 1 }),
    terminating: fc.boolean(),
    names: fc.subarray(NAMES),
    fault,
    delegations: depth === 0 ? fc.constant([]) : fc.array(plan(depth - 1), { maxLength: 2 }),
  })

const namesOf = ({ name, delegations }: Plan): readonly string[] => [name, ...delegations.flatMap(namesOf)]
const isUnique = (plans: readonly Plan[]): boolean => {
  const names = plans.flatMap(namesOf)
  return new Set(names).size === names.length
}

function roleOf({ names, fault: wrong, delegations, ...rest }: Plan, version: number): TestDelegation {
  const role: TestDelegation = {
    ...{ ...rest, keys: threeKeys(), threshold: 1, version, expires: NOW + DAY },
    targets: Object.fromEntries(names.map((each) => [each, { text: `${each} of ${rest.name}` }])),
    delegations: delegations.map((next) => roleOf(next, version)),
  }
  faults[wrong](role)
  return role
}

const publication = fc.record({
  root: fault,
  timestamp: fault,
  snapshot: fault,
  targets: fault,
  delegations: fc.array(plan(1), { maxLength: 3 }).filter(isUnique),
  names: fc.subarray(NAMES),
})

describe(title, () => {
  const directories: string[] = []
  beforeEach(() => {
    vi.useFakeTimers({ toFake: ['Date'], now: NOW })
  })
  afterEach(() => {
    vi.useRealTimers()
    for (const directory of directories.splice(0)) rmSync(directory, { recursive: true, force: true })
  })

  const theirs = (made: Forge, directory: string): Updater => {
    const require = createRequire(import.meta.url)
    const { Updater } = require('tuf-js') as TufJs
    const { DownloadHTTPError } = require('tuf-js/dist/error.js') as TufJsErrors
    const read = async (url: string): Promise<Buffer> => {
      const text = made.files.get(url.slice(url.lastIndexOf('/') + 1))
      if (text === undefined) throw new DownloadHTTPError('not found', 404)
      return Buffer.from(text)
    }
    const fetcher = { downloadBytes: read }
    return new Updater({ metadataDir: directory, metadataBaseUrl: 'https://files.example/trust', fetcher })
  }

  /** What each name leads to, or that it is refused; or that the whole repository is. */
  const outcome = async (
    refresh: () => Promise<void>,
    find: (name: string) => Promise<string | null>,
  ): Promise<unknown> => {
    try {
      await refresh()
    } catch {
      return 'refused'
    }
    const found = NAMES.map(async (name) => [name, await find(name).catch(() => 'refused')] as const)
    return Object.fromEntries(await Promise.all(found))
  }

  it('accept and refuse the same publications, and find the same in them', async () => {
    const seen = { refused: 0, accepted: 0 }
    await fc.assert(
      fc.property(fc.array(publication, { minLength: 1, maxLength: 3 }), async (publications) => {
        const made = forge('tuf')
        const honest = [made.root, made.timestamp, made.snapshot, made.targets]
        for (const role of honest) role.keys = threeKeys()
        for (const role of honest.slice(1)) role.version = 20
        made.publish()
        const directory = mkdtempSync(join(tmpdir(), 'leastwise-test-'))
        directories.push(directory)
        writeFileSync(join(directory, 'root.json'), made.pinned())
        await createTrust(made.pinned(), made.parts)
        for (const [place, one] of publications.entries()) {
          for (const role of honest) {
            // No version is ever given to two contents.
            role.version = role === made.root ? place + 2 : 20 + 10 * (place + 1)
            role.expires = NOW + DAY
            delete role.signers
            role.threshold = 1
          }
          made.targets.targets = Object.fromEntries(one.names.map((name) => [name, { text: name }]))
          made.targets.delegations = one.delegations.map((each) => roleOf(each, made.targets.version))
          for (const role of ['root', 'timestamp', 'snapshot', 'targets'] as const) faults[one[role]](made[role])
          made.publish()
          const updater = theirs(made, directory)
          const expected = await outcome(
            async () => {
              await updater.refresh()
            },
            async (name) => (await updater.getTargetInfo(name))?.hashes['sha256'] ?? null,
          )
          const trust = await openTrust(made.parts)
          const own = await outcome(
            async () => {
              await trust.refresh()
            },
            async (name) => findTarget(trust.repository()!, name, NOW)[0]?.sha256 ?? null,
          )
          seen[expected === 'refused' ? 'refused' : 'accepted'] += 1
          expect(own).toEqual(expected)
        }
      }),
      { numRuns: 60 },
    )
    expect(Math.min(seen.refused, seen.accepted)).toBeGreaterThan(10)
  })
})
