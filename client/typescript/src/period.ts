/** The periods of `runOnce` (SPEC.md 13.23). Times are milliseconds since 1970. */
import { inspect } from "node:util";
import { checkOptions, toMs } from "./options.js";

export const PERIOD_OPTIONS = ["every", "zone"];
const MINUTE = 60_000;
const DAY = 86_400_000;
const CHANGE_OF_CLOCKS = 120 * MINUTE; // the most that daylight saving time adds to a day
const CLOCKS_DIFFER_BY = 5000;
const MOST_DAYS = { day: 1, week: 7, month: 31 };

/** A period that ends at midnight. A week begins on Monday. */
export interface CalendarPeriod {
	every: "day" | "week" | "month";
	/** A name like "Europe/Madrid". The default is this machine's zone. */
	zone?: string | undefined;
}

/** A period that ends with the hour, or at a multiple of its minutes. Their number must divide 60. */
export interface ClockPeriod {
	every: "hour" | "minute" | `${number}minutes` | `${number} minutes`;
	/** A name like "Asia/Kolkata". The default is this machine's zone. */
	zone?: string | undefined;
}

/** An aligned period, or a duration in milliseconds. */
export type Every = number | CalendarPeriod | ClockPeriod;

export interface Period {
	until: number;
	/** For an aligned period, the time that decides which period is meant. */
	horizon?: number;
	/** The longest lease that the servers need to allow. A record may be a twelfth longer, as a day may have 25 hours. */
	leaseMs: number;
}

/** Returns the period of a call at this time. */
export function periodAt(period: Every, now: number): Period {
	if (typeof period !== "object") {
		const ms = toMs(period, "periodMs");
		if (ms === 0) {
			throw new RangeError("periodMs is 0: it must be 1 or more");
		}
		return { until: now + ms, leaseMs: ms };
	}
	checkOptions(period, PERIOD_OPTIONS);
	const { every, zone } = period;
	if (Object.hasOwn(MOST_DAYS, every)) {
		return calendarPeriodAt(period as CalendarPeriod, now);
	}
	const length = parseMinutes(every) * MINUTE;
	const horizon = now + CLOCKS_DIFFER_BY;
	const until = horizon - (timeOfDay(horizon, zone) % length) + length;
	return { until, horizon, leaseMs: Math.min(until - now, length) };
}

/** Returns the longest time from `at` to `until` in a record of this period, in any time zone. */
export function longestRecord(period: Every): number {
	if (typeof period !== "object") {
		return toMs(period, "periodMs") + CLOCKS_DIFFER_BY;
	}
	if (Object.hasOwn(MOST_DAYS, period.every)) {
		return MOST_DAYS[(period as CalendarPeriod).every] * DAY + CHANGE_OF_CLOCKS + CLOCKS_DIFFER_BY;
	}
	return parseMinutes(period.every) * MINUTE + CLOCKS_DIFFER_BY;
}

const FOR_A_SCHEDULE =
	'For a schedule, use the longest period that fits between two starts, such as "hour" for a job every 6 hours';

/** Returns the length of a period below a day. */
export function parseMinutes(every: string): number {
	if (every === "hour" || every === "minute") {
		return every === "hour" ? 60 : 1;
	}
	const digits = /^(\d+) ?minutes$/.exec(every)?.[1];
	if (digits === undefined) {
		const names = '"month", "week", "day", "hour", "minute" or like "15minutes"';
		throw new RangeError(`every is ${inspect(every)}: it must be ${names}. ${FOR_A_SCHEDULE}`);
	}
	const minutes = Number(digits);
	if (minutes > 60 || 60 % minutes !== 0) {
		const remedy = `use 1, 2, 3, 4, 5, 6, 10, 12, 15, 20, 30 or 60. ${FOR_A_SCHEDULE}`;
		throw new RangeError(`every is ${inspect(every)}, but the number of minutes must divide 60: ${remedy}`);
	}
	return minutes;
}

/** Returns the milliseconds that the clocks of the zone show at this time. */
function timeOfDay(time: number, zone: string | undefined): number {
	const format = new Intl.DateTimeFormat("en-US", { timeZone: zone, timeStyle: "medium", hourCycle: "h23" });
	const [hour = 0, minute = 0, second = 0] = format.format(time).split(":").map(Number);
	return (hour * 60 + minute) * MINUTE + second * 1000 + (time % 1000);
}

function calendarPeriodAt({ every, zone }: CalendarPeriod, now: number): Period {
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
