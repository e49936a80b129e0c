import { appendFileSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { openTaskHistory, type TaskEnd, UNKNOWN_TASK_END } from '../../../packages/agent/src/tasks/task-history.ts'

const DONE: TaskEnd = { state: 'complete', exitCode: 0, error: '' }

async function open(data = tempDir()) {
  const history = await openTaskHistory(data)
  onTestFinished(history.close)
  return { history, data, path: join(data, 'tasks.jsonl') }
}

describe('the task history of a worker', () => {
  it('records which tasks started and how they ended, and keeps those records across a restart', async () => {
    const { history, data } = await open()
    await Promise.all(['a', 'b', 'c'].map(history.begin))
    await history.end('a', DONE)
    await history.end('never-begun', { state: 'rejected', exitCode: null, error: 'no room' })
    await history.close()
    const { history: again } = await open(data)
    expect(again.endOf('a')).toEqual(DONE)
    expect(again.endOf('b')).toEqual(UNKNOWN_TASK_END)
    expect(again.endOf('never-begun')?.error).toBe('no room')
    expect(again.endOf('other')).toBeNull()
  })

  it('writes nothing before the first task, and opens although the file cannot be rewritten', async () => {
    const { history, data, path } = await open()
    expect(readdirSync(data)).toEqual([])
    await history.begin('interrupted')
    await history.close()
    mkdirSync(`${path}.new`)
    expect((await open(data)).history.interrupted).toEqual(['interrupted'])
    rmSync(`${path}.new`, { recursive: true })
    expect((await open(data)).history.interrupted).toEqual(['interrupted'])
    expect((await open(data)).history.interrupted).toEqual([])
  })

  it('forgets the oldest ended tasks beyond 100,000, and never a running task', async () => {
    const { history } = await open()
    await history.begin('running')
    await Promise.all(Array.from({ length: 101_000 }, (_, at) => history.end(`t${at}`, DONE)))
    expect(['running', 't999', 't1000'].map(history.endOf)).toEqual([UNKNOWN_TASK_END, null, DONE])
  })

  it('opens a history file whose last line is truncated', async () => {
    const { history, data, path } = await open()
    await history.begin('a')
    await history.close()
    appendFileSync(path, '["b')
    const { history: again } = await open(data)
    expect(again.endOf('a')).toEqual(UNKNOWN_TASK_END)
    await again.begin('c')
    await again.close()
    expect((await open(data)).history.endOf('c')).toEqual(UNKNOWN_TASK_END)
  })

  it.each([
    ['is damaged in its middle', (text: string) => text.replace('["a"]', '["a"')],
    ['has an end that no task can have', (text: string) => text.replace('["a"]', '["a",{"state":"lost"}]')],
    ['is of a later version', (text: string) => text.replace('"version":1', '"version":2')],
    ['is empty', () => ''],
  ])('refuses a history file that %s', async (_, change) => {
    const { history, data, path } = await open()
    await history.begin('a')
    await history.begin('b')
    await history.close()
    writeFileSync(path, change(readFileSync(path, 'utf8')))
    await expect(openTaskHistory(data)).rejects.toMatchObject({ code: 'JOURNAL_UNREADABLE' })
  })

  it('no task starts while the history cannot be written, and tasks start again when the disk recovers', async () => {
    const { history, data } = await open()
    await history.close()
    rmSync(data, { recursive: true })
    await expect(history.begin('a')).rejects.toMatchObject({ code: 'ENOENT' })
    expect(history.endOf('a')).toBeNull()
    mkdirSync(data)
    await history.begin('b')
    await history.close()
    expect((await open(data)).history.endOf('b')).toEqual(UNKNOWN_TASK_END)
  })
})
