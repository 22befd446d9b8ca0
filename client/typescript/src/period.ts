/** The periods of `once` (SPEC.md 13.23). Times are milliseconds since 1970. */
import { inspect } from "node:util";
import { checkOptions, toMs } from "./options.js";

const DAY = 86_400_000;
const CLOCKS_DIFFER_BY = 5000;
const MOST_DAYS = { day: 1, week: 7, month: 31 };

/** A period that ends at midnight. A week begins on Monday. */
export interface CalendarPeriod {
	every: "day" | "week" | "month";
	/** A name like "Europe/Madrid". The default is this machine's zone. */
	zone?: string | undefined;
}

export interface Period {
	until: number;
	/** For a calendar period, the time that decides which period is meant. */
	horizon?: number;
	/** The longest lease that the servers need to allow. A record may be a twelfth longer, as a day may have 25 hours. */
	leaseMs: number;
}

/** Returns the period of a call at this time. */
export function periodAt(period: number | CalendarPeriod, now: number): Period {
	if (typeof period !== "object") {
		const ms = toMs(period, "periodMs");
		if (ms === 0) {
			throw new RangeError("periodMs is 0: it must be 1 or more");
		}
		return { until: now + ms, leaseMs: ms };
	}
	checkOptions(period, ["every", "zone"]);
	const { every, zone } = period;
	if (!Object.hasOwn(MOST_DAYS, every)) {
		throw new RangeError(`every is ${inspect(every)}: it must be "day", "week" or "month"`);
	}
	const format = new Intl.DateTimeFormat("en-US", { timeZone: zone }); // throws a RangeError for an unknown zone
	/** The local date, as its midnight in UTC. */
	const dateAt = (time: number): number => {
		const [month = 0, day = 0, year = 0] = format.format(time).split("/").map(Number);
		return Date.UTC(year, month - 1, day);
	};
	const horizon = now + CLOCKS_DIFFER_BY; // a call shortly before midnight is the next day's, which came early
	const today = new Date(dateAt(horizon));
	const days = every === "week" ? 7 - ((today.getUTCDay() + 6) % 7) : 1;
	const next = every === "month" ? Date.UTC(today.getUTCFullYear(), today.getUTCMonth() + 1) : today.getTime() + days * DAY;
	// Clocks may skip midnight or repeat it, so search for the first second of that date.
	let [before, until] = [next - DAY, next + DAY];
	while (until - before > 1000) {
		const middle = before + Math.floor((until - before) / 2000) * 1000;
		[before, until] = dateAt(middle) < next ? [middle, until] : [before, middle];
	}
	return { until, horizon, leaseMs: Math.min(until - now, MOST_DAYS[every] * DAY) };
}
