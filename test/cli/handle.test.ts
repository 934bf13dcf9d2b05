/** The arguments of `zmqnet handle`. */

import test from 'ava'
import { runFake } from './fake-io.ts'

test('handle refuses wrong arguments before it starts a node', async (t) => {
  const cases: [string, RegExp][] = [
    ['', /Missing argument: VERB/],
    ['a', /either --url URL, or -- COMMAND/],
    ['a --url http://127.0.0.1:1 -- cat', /either --url URL, or -- COMMAND/],
    ['a cat', /the command after it/],
    ['-- cat -', /The verb goes before --/],
    ['a --url 8000', /"8000" is not a URL such as/],
    ['a --url app:secret@host/embed', /The address of the server is not a URL/],
    ['a -c 0 -- cat', /"concurrency" must be a whole number from 1/],
    ['a --spool 9 -- cat', /are for a web server/],
    ['a --no-http-bigints -- cat', /it is --bigints/],
    ['a --keep-alive -- cat', /are for a web server/],
    ['a --url http://127.0.0.1:1 --spool 0', /"spool" must be a positive number of bytes/],
    ['a --url http://127.0.0.1:1 --pass-header x-a --pass-header Host', /Cannot pass on the header "Host"/],
    ['a -- no-such-program', /Cannot run "no-such-program"/],
    ['a -- no-such-program --help', /Cannot run "no-such-program": there is no such program in PATH/],
  ]
  for (const [line, expected] of cases) {
    // Windows has no cat, and the program must exist.
    const words = line.split(' ').map((word) => (word === 'cat' ? process.execPath : word))
    const { exitCode, err } = await runFake(['handle', ...words.filter(Boolean)])
    t.regex(err, expected)
    t.is(exitCode, 2)
  }
})
