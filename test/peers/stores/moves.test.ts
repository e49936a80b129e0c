import { expect, it } from 'vitest'
import { runPage } from '../../docs/run-page.ts'
import { describePeer, needs } from '../support/needs.ts'
import { openPageMachine } from '../support/page-machine.ts'
import { readPage } from '../support/user-project.ts'

describePeer('examples/recipes/move.md', needs('root', 'unshare', 'ip', 'initdb', 'psql', 'openssl'), () => {
  it('runs as it is written, and loses nothing if the reader takes each step twice', { timeout: 300_000 }, async () => {
    const sections = readPage('../examples/recipes/move.md').split(/^## /m)
    const section = (title: string): string => sections.find((text) => text.startsWith(title))!
    await using shell = await openPageMachine()
    await runPage(shell, section('Prepare the server'))
    await runPage(shell, section('Move into the database'))
    // The second copy of the journal must keep what the second server has noted since the first.
    expect(await runPage(shell, section('Move into the database'))).not.toContain('journal [8441]')
    for (const title of ['Delete the source', 'Delete the source', 'Move back']) await runPage(shell, section(title))
    await runPage(shell, section('Move back').replace('$ node back.mjs\n', "$&…\n…code: 'STATE_MOVED'…\n…\n"))
    await runPage(shell, section('If the target is lost'))
    await runPage(shell, section('Move a cluster of the pure functions'))
  })
})
