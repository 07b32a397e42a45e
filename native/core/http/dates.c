/* See dates.h. */
#include "core/http/dates.h"

#include "core/http/text.h"

#define DIGITS_MAX 9u
#define YEAR_MAX 9999
#define WEEKDAY_BYTES_MIN 6u    /* of an unabbreviated weekday, as in RFC 850 */

static const char *const months[] = {"january", "february", "march",     "april",   "may",      "june",
                                     "july",    "august",   "september", "october", "november", "december"};

static const struct {
    const char *name;
    int hours;
} zones[] = {{"ast", -4}, {"adt", -3}, {"est", -5}, {"edt", -4}, {"cst", -6},
             {"cdt", -5}, {"mst", -7}, {"mdt", -6}, {"pst", -8}, {"pdt", -7}};

/* The next four functions return -1 if they can't parse the text. */

static int64_t read_digits(struct span text)
{
    int64_t number = 0;

    if (!text.bytes || text.bytes > DIGITS_MAX)
        return -1;
    for (size_t i = 0; i < text.bytes; i++) {
        if (!text_is_digit(text.at[i]))
            return -1;
        number = number * 10 + (text.at[i] - '0');
    }
    return number;
}

static int64_t read_month(struct span word)
{
    for (size_t i = 0; i < ARRAY_COUNT(months); i++) {
        if (text_is(word, span_of(months[i], 3)) || text_is(word, span_text(months[i])))
            return (int64_t)i + 1;
    }
    return -1;
}

static int64_t read_year(struct span word)
{
    int64_t year = read_digits(word);

    if (year < 0 || year > YEAR_MAX)
        return -1;
    return year >= 100 ? year : year > 68 ? year + 1900 : year + 2000;
}

static int64_t read_time_s(struct span word)
{
    int64_t hours = read_digits(text_take(&word, ':'));
    int64_t minutes = read_digits(text_take(&word, ':'));
    int64_t seconds = word.bytes ? read_digits(word) : 0;

    return hours < 0 || minutes < 0 || seconds < 0 ? -1 : (hours * 60 + minutes) * 60 + seconds;
}

/* Return how far a zone is ahead of UTC. An unknown one counts as UTC. */
static int64_t read_zone_s(struct span word)
{
    for (size_t i = 0; i < ARRAY_COUNT(zones); i++) {
        if (text_is(word, span_text(zones[i].name)))
            return zones[i].hours * INT64_C(3600);
    }
    bool is_behind = text_cut_start(&word, TEXT("-"));
    text_cut_start(&word, TEXT("+"));
    int64_t digits = read_digits(word);
    int64_t seconds = digits < 0 ? 0 : digits / 100 * 3600 + digits % 100 * 60;
    return is_behind ? -seconds : seconds;
}

/* Return the days from 1970 to the first of a month. The year is taken to begin in March, so a leap day ends it. */
static int64_t days_until(int64_t year, int64_t month)
{
    int64_t years = year - (month <= 2), since_march = (month + 9) % 12;

    return years * 365 + years / 4 - years / 100 + years / 400 + (153 * since_march + 2) / 5 - 719468;
}

/* Take the next word. A hyphen separates the parts of a date, as in 06-Nov-94, but is a sign in a time zone. */
static struct span take_word(struct span *rest, bool is_of_day)
{
    size_t end = 0;

    while (rest->bytes && (text_is_space(rest->at[0]) || rest->at[0] == ',' || (is_of_day && rest->at[0] == '-')))
        *rest = text_from(*rest, 1);
    for (; end < rest->bytes; end++) {
        uint8_t c = rest->at[end];
        if (text_is_space(c) || c == ',' || (end && (c == '-' || c == '+')))
            break;
    }
    struct span word = text_until(*rest, end);
    *rest = text_from(*rest, end);
    return word;
}

static void swap_words(struct span *a, struct span *b)
{
    struct span kept = *a;

    *a = *b;
    *b = kept;
}

int64_t http_date(struct span text)
{
    struct span day = take_word(&text, true);

    if (text_starts(text, TEXT(",")) || (read_digits(day) < 0 && read_month(day) < 0))      /* that was the weekday */
        day = take_word(&text, true);
    struct span month = take_word(&text, true), year = take_word(&text, true);
    struct span time = take_word(&text, false), zone = take_word(&text, false);
    if (read_month(month) < 0)
        swap_words(&day, &month);
    if (text_find(year, TEXT(":")) != TEXT_NOWHERE)
        swap_words(&year, &time);
    if (year.bytes && !text_is_digit(year.at[0]))
        swap_words(&year, &zone);
    int64_t years = read_year(year), in_year = read_month(month), in_month = read_digits(day), in_day_s = read_time_s(time);
    if (years < 0 || in_year < 0 || in_month < 0 || in_day_s < 0)
        return HTTP_NO_DATE;
    return (days_until(years, in_year) + in_month - 1) * 86400 + in_day_s - read_zone_s(zone);
}

/* In a form, `w` stands for a character of a word, `9` for a digit, and `_` for a digit or a space. */
static bool has_form(struct span text, struct span form)
{
    if (text.bytes != form.bytes)
        return false;
    for (size_t i = 0; i < text.bytes; i++) {
        uint8_t c = text_lower(text.at[i]), wanted = form.at[i];
        bool fits = wanted == 'w' ? text_is_word(c) : wanted == '9' ? text_is_digit(c)
                  : wanted == '_' ? text_is_digit(c) || c == ' ' : c == wanted;
        if (!fits)
            return false;
    }
    return true;
}

static bool is_of_rfc_850(struct span text)
{
    struct span weekday = text_take(&text, ',');

    return weekday.bytes >= WEEKDAY_BYTES_MIN && has_form(weekday, text_until(TEXT("wwwwwwwww"), weekday.bytes)) &&
           has_form(text, TEXT(" 99-www-99 99:99:99 gmt"));
}

int64_t http_strict_date(struct span text)
{
    bool is_known = has_form(text, TEXT("www, 99 www 9999 99:99:99 gmt")) || has_form(text, TEXT("www www _9 99:99:99 9999")) ||
                    is_of_rfc_850(text);

    return is_known ? http_date(text) : HTTP_NO_DATE;
}
