import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'

const read = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8')

const kindsIn = (source: string, tag: string): readonly string[] =>
  [...source.matchAll(new RegExp(`^ +(?:\\| \\{ )?readonly ${tag}: '([a-z-]+)'`, 'gm'))].map(([, kind]) => kind!)

const sections = read('manager/docs/reference/events.md').split(/^## /m)
const [shared = '', ofManagers = '', ofNodes = ''] = read('manager/packages/contract/src/events/events.ts').split(
  /^export type (?:Manager|Node)Announcement/m,
)
// A node passes on each event of its session, except the list of managers.
const ofSessions = kindsIn(read('manager/packages/swarm/src/client/events.ts'), 'type').filter(
  (kind) => kind !== 'managers',
)

describe('the reference of events', () => {
  it.each([
    ['Managers and nodes', kindsIn(shared, 'event'), 'peer-refused'],
    ['Managers', kindsIn(ofManagers, 'event'), 'join-refused'],
    ['Nodes', [...kindsIn(ofNodes, 'event'), ...ofSessions], 'disconnected'],
  ])('has a row for each event under %s', (heading, kinds, example) => {
    const section = sections.find((text) => text.startsWith(`${heading}\n`)) ?? ''
    expect(kinds).toContain(example)
    expect(kinds.filter((kind) => !section.includes(`| \`${kind}\` |`))).toEqual([])
  })
})
