import { execFileSync } from 'node:child_process'
import { appendFileSync, mkdirSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { requires } from '../support/probes.ts'
import { tempDir } from '../support/temp-dir.ts'
import { ROOT, readText } from './repository.ts'

const { IN_EACH_LANDING, LONGEST, findStrays, landingFiles, shareOfRest } = (await import(
  join(ROOT, 'tools/test/tiers.mjs')
)) as {
  IN_EACH_LANDING: string[]
  LONGEST: string[]
  findStrays: (root: string, run: string[]) => string[]
  landingFiles: (root: string, base?: string) => string[]
  shareOfRest: (files: string[], share: number, shares: number) => string[]
}
const LISTED = [...IN_EACH_LANDING, ...LONGEST]

function createRepository() {
  const root = tempDir()
  const git = (hour: number, ...args: readonly string[]): string => {
    const env = { PATH: process.env['PATH'], GIT_COMMITTER_DATE: `2026-01-01T${hour}:00:00Z` }
    const user = ['-c', 'user.name=a', '-c', 'user.email=a@example.com']
    return execFileSync('git', [...user, ...args], { cwd: root, env, stdio: 'pipe', encoding: 'utf8' }).trim()
  }
  const change = (path: string, text = '\n'): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    appendFileSync(join(root, path), text)
  }
  const commit = (hour: number, ...paths: readonly string[]): string => {
    for (const path of paths) change(path)
    git(hour, 'add', '--all')
    git(hour, 'commit', '--message', 'Change')
    return git(hour, 'rev-parse', 'HEAD')
  }
  git(10, 'init')
  return { root, change, commit }
}

describe('the tiers of CI', () => {
  it(
    'put the peer tests that the newest commits or the working tree have changed into a landing',
    requires('git'),
    () => {
      const { root, change, commit } = createRepository()
      const peer = (name: string): string => `test/peers/${name}.test.ts`
      const added = (base?: string): string[] => landingFiles(root, base).slice(IN_EACH_LANDING.length).toSorted()
      const first = commit(10, peer('edited'), peer('removed'), peer('untouched'))
      expect(landingFiles(root)).toEqual(IN_EACH_LANDING)

      commit(11, peer('older'))
      commit(18, peer('with space'), 'test/peers/support/server.ts', 'test/base/bytes.test.ts')
      rmSync(join(root, peer('removed')))
      commit(20, IN_EACH_LANDING[0]!)
      change(peer('edited'))
      change(peer('untracked'))
      const newest = ['edited', 'untracked', 'with space'].map(peer)
      expect(added()).toEqual(newest)
      expect(added('0'.repeat(40))).toEqual(newest)
      expect(added(first)).toEqual([...newest, peer('older')].toSorted())
    },
  )

  it('take at most four changed peer tests into a landing, and others after the next commit', requires('git'), () => {
    const { root, commit } = createRepository()
    const base = commit(10, 'README.md')
    commit(20, ...Array.from({ length: 9 }, (_, at) => `test/peers/changed-${at}.test.ts`))
    const [before, fromBase] = [landingFiles(root), landingFiles(root, base)]
    commit(20, 'README.md')
    expect(new Set(before).size).toBe(IN_EACH_LANDING.length + 4)
    expect(landingFiles(root)).not.toEqual(before)
    expect(landingFiles(root, base)).toEqual(fromBase)
  })

  it('put each other peer test into exactly one part that the script runs', () => {
    const script = readText('.ci/run')
    const shares = Number(/^PEER_SHARES=(\d+)$/m.exec(script)![1])
    const parts = [.../^PARTS=.*$/m.exec(script)![0].matchAll(/peers-(\d+)/g)].map(([, share]) => Number(share))
    const others = Array.from({ length: 30 }, (_, at) => `test/peers/other-${at}.test.ts`)
    const files = [...LISTED, ...others, 'test/base/bytes.test.ts', 'test/peers/support/server.ts']
    expect(parts.flatMap((share) => shareOfRest(files, share, shares)).toSorted()).toEqual(
      [...LONGEST, ...others].toSorted(),
    )
  })

  it('name each test file that nothing runs, and each listed file that is gone', requires('git'), () => {
    const { root, change, commit } = createRepository()
    const strays = ['examples/a/unnamed.test.mjs', 'packages/base/src/bytes.test.ts', 'test/base/bytes.spec.ts']
    commit(10, ...LISTED, ...strays, 'examples/a/named.test.ts', 'manager/examples/programs/job.test.mjs')
    change(LISTED[1]!, `run('examples/a/named.test.js')`)
    rmSync(join(root, LISTED[0]!))
    expect(findStrays(root, LISTED.slice(1))).toEqual([
      ...strays.map((path) => `${path} belongs to no tier`),
      `${LISTED[0]} is listed, but is no test`,
    ])
  })
})
