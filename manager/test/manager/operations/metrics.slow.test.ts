import { join } from 'node:path'
import { openManager, openNode } from 'leastwise'
import { describe, expect, it } from 'vitest'
import { requires } from '../../../../test/support/probes.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import { createEventStream } from '../../../packages/contract/src/events/event-stream.ts'

const SAMPLE = /^(leastwise_[a-z_]+)(?:\{((?:[a-z_]+="[^"\\\n]*",?)+)\})? (-?\d+(?:\.\d+)?(?:e\+\d+)?)$/

/** The samples by name and labels. What is not written as Prometheus reads it is an error. */
function samplesIn(text: string): ReadonlyMap<string, number> {
  expect(text.endsWith('\n')).toBe(true)
  const samples = new Map<string, number>()
  let [described, typed] = ['', '']
  for (const line of text.trimEnd().split('\n')) {
    const help = /^# HELP (\S+) \S.*$/.exec(line)
    const type = /^# TYPE (\S+) (counter|gauge)$/.exec(line)
    if (help !== null) described = help[1]!
    else if (type !== null) {
      typed = type[1]!
      expect(typed).toBe(described)
      expect(typed.endsWith('_total')).toBe(type[2] === 'counter')
    } else {
      const [, name, labels = '', value] = SAMPLE.exec(line) ?? []
      expect(name, line).toBe(typed)
      expect(samples.has(`${name} ${labels}`), line).toBe(false)
      samples.set(`${name} ${labels}`, Number(value))
    }
  }
  return samples
}

describe('the metrics of a manager', () => {
  it('the metrics cover nodes, tasks, certificates, storage and events', requires('tmpfs'), async () => {
    const directory = tempDir()
    const manager = await openManager({ directory: join(directory, 'manager'), listen: '127.0.0.1:0' })
    const { token } = await manager.tokens.create({ role: 'worker' })
    const node = await openNode({ directory: join(directory, 'node'), managers: [manager.address], token })
    const task = await manager.tasks.create({ nodeId: node.id, command: ['/bin/true'] })
    await manager.tasks.ended(task.id)
    const read = () => samplesIn(manager.metrics())
    const samples = read()
    expect(samples.get('leastwise_nodes role="worker",state="ready"')).toBe(1)
    expect(samples.get('leastwise_nodes role="worker",state="down"')).toBe(0)
    expect(samples.get('leastwise_tasks state="complete"')).toBe(1)
    const [last] = manager.nodes.list().filter(({ id }) => id === node.id)
    const ends = (of: string) => (samples.get(`leastwise_certificate_expiry_timestamp_seconds of="${of}"`) ?? 0) * 1000
    expect(ends('node')).toBeLessThanOrEqual(last?.notAfter ?? 0)
    expect(ends('root')).toBeGreaterThan(ends('manager'))
    expect(samples.get('leastwise_stored_bytes ')).toBeGreaterThan(0)
    expect(samples.get('leastwise_log_entries_total ')).toBeGreaterThan(3)
    expect(samples.get('leastwise_manager_read_only ')).toBe(0)
    await node.close()
    await until('the node is gone', () => read().get('leastwise_nodes role="worker",state="ready"') === 0)
    await manager.close()
  })

  it('the number of metric series is bounded, however many different error codes peers send', () => {
    const stream = createEventStream<{ readonly event: string; readonly code: string }>('manager')
    for (let number = 0; number < 5000; number += 1)
      stream.announce({ event: 'peer-refused', code: `MADE_UP_${number}` })
    stream.announce({ event: 'peer-refused', code: 'a "quote"\n' })
    const counts = stream.counts()
    expect(counts.length).toBeLessThanOrEqual(1001)
    expect(counts.reduce((sum, { count }) => sum + count, 0)).toBe(5001)
    expect(counts.find(({ code }) => code === 'OTHER')?.count).toBe(4001)
  })
})
