// One link of each kind that a leader has. every-link.test.ts cuts all links.

import '../../support/steady-clock.ts'
import { sized } from '../../support/size.ts'
import { suiteOfCuts } from './suite.ts'

const CUTS = [
  { from: '1 leader', to: '2 leader' },
  { from: '1 follower a', to: '1 leader', isOneWay: true },
  { from: '0 leader', to: '2 leader' },
  { from: 'client', to: '2 leader' },
]
const test = suiteOfCuts('links of a leader', CUTS.slice(0, sized(2, 4)))

test.run()
