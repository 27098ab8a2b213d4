// All 45 links between nine nodes and the clients, each cut both ways and in either direction.

import '../../support/steady-clock.ts'
import { ENDS } from './drill.ts'
import { suiteOfCuts } from './suite.ts'

const links = ENDS.flatMap((from, index) => ENDS.slice(index + 1).map(to => ({ from, to })))
const test = suiteOfCuts(
  'every link',
  links.flatMap(({ from, to }) => [
    { from, to },
    { from, to, isOneWay: true },
    { from: to, to: from, isOneWay: true },
  ]),
)

test.run()
