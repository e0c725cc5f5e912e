/* SPDX-License-Identifier: MIT */
import { render } from 'preact';
import { App } from './app.tsx';
import { guardDoubleClicks } from './lib/clicks.ts';
import { startClock } from './lib/connection.ts';
import { guardRunningWork } from './lib/work.ts';
import './style/tokens.css';
import './style/base.css';
import './style/frame.css';
import './style/overview.css';
import './style/tables.css';
import './style/map.css';
import './style/partitions.css';
import './style/items.css';
import './style/load.css';
import './style/redis.css';
import './style/narrow.css';

startClock();
guardDoubleClicks();
guardRunningWork();
render(<App />, document.body);
