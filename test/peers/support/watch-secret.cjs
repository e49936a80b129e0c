// A service that reads its file `db` again at each event of several watchers. It reports `WATCHER: VALUE`.
const { spawn } = require('node:child_process')
const { once } = require('node:events')
const { readFileSync, watch } = require('node:fs')
const { dirname } = require('node:path')

/** Reports `ready` when each watch exists, and returns a function that ends them. */
async function watchSecret(load, directory, report) {
  const reloadFor = (watcher) => () => report(`${watcher}: ${readFileSync(`${directory}/db`, 'utf8')}`)
  const watchers = [watch(directory, reloadFor('fs.watch'))]
  const paths = { directory, parent: dirname(directory) }
  for (const library of ['chokidar3', 'chokidar6'])
    for (const [place, path] of Object.entries(paths)) {
      const name = `${library} on the ${place}`
      // The watchers of one copy of chokidar 3 share their watches, so each gets its own copy.
      const watcher = load(`${library}-${place}`).watch(path, { ignoreInitial: true })
      watcher.on('all', reloadFor(name)).on('error', (error) => report(`error of ${name}: ${error.message}`))
      watchers.push(watcher)
      await once(watcher, 'ready')
    }
  const inotifywait = spawn('inotifywait', ['-m', '-e', 'moved_to', directory])
  inotifywait.stdout.on('data', reloadFor('inotifywait'))
  inotifywait.stderr.on('data', (words) => String(words).includes('Watches established') && report('ready'))
  return async () => {
    inotifywait.stdout.destroy()
    inotifywait.kill()
    await Promise.all(watchers.map(async (watcher) => await watcher.close()))
  }
}

module.exports = watchSecret
if (require.main === module) void watchSecret(require, process.env.LEASTWISE_SECRETS_DIR, console.log)
