import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { ROOT } from './repository.ts'

it.each(['cluster', 'swarm'])('no folder of the sources of %s has more than 20 files', (name) => {
  const counts = new Map<string, number>()
  for (const entry of readdirSync(join(ROOT, 'packages', name, 'src'), { recursive: true, withFileTypes: true }))
    if (entry.isFile()) counts.set(entry.parentPath, (counts.get(entry.parentPath) ?? 0) + 1)
  expect(counts.size).toBeGreaterThan(5)
  expect([...counts].filter(([, count]) => count > 20)).toEqual([])
})
