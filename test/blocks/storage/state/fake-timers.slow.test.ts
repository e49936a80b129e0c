import { execFileSync } from 'node:child_process'
import { expect, it } from 'vitest'

it('a CA writes for two seconds, with snapshots and rests, under fake timers that were there before its import', () => {
  // A test runner keeps the process alive, as the interval does here.
  const program = `const [timers, never] = [require('node:timers/promises'), () => new Promise(() => {})]
    const alive = setInterval(() => {}, 1000)
    timers.setImmediate = timers.setTimeout = never
    import('leastwise/identity/node').then(async ({ memoryStore, openCa }) => {
      const [ca, end] = [await openCa({ store: memoryStore() }), performance.now() + 2000]
      const evict = (at) => ca.evict(String(at).padStart(25, 'a'))
      await Promise.all(Array.from({ length: 3000 }, (_, at) => evict(at)))
      for (let at = 3000; at < 3100 || performance.now() < end; at += 1) await evict(at)
      await ca.close()
      clearInterval(alive)
      console.log('closed')
    })`
  expect(execFileSync(process.execPath, ['-e', program], { encoding: 'utf8', timeout: 50_000 })).toBe('closed\n')
}, 60_000)
