#include "node/access/ldap/name.h"

#include <ctype.h>
#include <ldap.h>
#include <strings.h>

#include "base/mem.h"
#include "base/reader.h"
#include "node/access/auth/ldap_template.h"

#define WHOLE_NAME "${username}"
#define WITHOUT_DOMAIN "${ad_user}"

/* Puts the prefix of DOMAIN\user in upper case, and returns its size with the backslash, or 0. */
static size_t fold_domain(struct buf *name)
{
    struct auth_ldap_variables variables = {0};
    auth_ldap_set_user(&variables, buf_slice(name));
    const struct slice *domain = auth_ldap_get(&variables, slice_str("ad_domain"));
    for (size_t i = 0; domain && i < domain->size; i++) name->data[i] = (uint8_t)toupper(name->data[i]);
    return domain ? domain->size + 1 : 0;
}

void directory_name_fold(struct buf *name)
{
    size_t size = fold_domain(name);
    for (size_t i = size; i < name->size; i++)
        if (name->data[i] != ' ' || !size || name->data[size - 1] != ' ')
            name->data[size++] = (uint8_t)tolower(name->data[i]);
    name->size = size;
}

static bool has_at(struct slice text, size_t at, const struct buf *part)
{
    return !part->size || strncasecmp((const char *)text.data + at, (const char *)part->data, part->size) == 0;
}

/* Finds the part of `value` that `variable` stands for in the pattern. */
static bool find_part(struct slice user, struct slice pattern, const char *variable, struct slice value,
                      struct slice *part)
{
    struct auth_ldap_variables variables = {0};
    struct buf before = {0}, after = {0};
    char *text = mem_slice_dup(pattern), *at = strstr(text, variable);
    if (at) {
        *at = '\0';
        auth_ldap_set_user(&variables, user);
        auth_ldap_fill(&before, text, &variables, AUTH_LDAP_PLAIN);
        auth_ldap_fill(&after, at + strlen(variable), &variables, AUTH_LDAP_PLAIN);
    }
    bool fits = at && value.size > before.size + after.size && has_at(value, 0, &before) &&
                has_at(value, value.size - after.size, &after);
    if (fits) *part = slice_of(value.data + before.size, value.size - before.size - after.size);
    mem_free(text);
    buf_close(&before);
    buf_close(&after);
    return fits;
}

static bool take_value(struct buf *name, struct slice pattern, struct slice value)
{
    struct slice part;
    for (size_t i = 0; i < value.size; i++)
        if (value.data[i] < ' ') return false;
    if (find_part(buf_slice(name), pattern, WHOLE_NAME, value, &part)) name->size = 0;
    else if (find_part(buf_slice(name), pattern, WITHOUT_DOMAIN, value, &part)) name->size = fold_domain(name);
    else return false;
    buf_put_slice(name, part);
    return true;
}

/* Returns NULL if the text is no DN. The result borrows from `text`; free it with ldap_dnfree(). */
static LDAPDN parse(const char *text)
{
    LDAPDN dn = NULL;
    return ldap_str2dn(text, &dn, LDAP_DN_FORMAT_LDAP) == LDAP_SUCCESS ? dn : NULL;
}

static struct slice value_of(LDAPRDN rdn)
{
    return slice_of(rdn[0]->la_value.bv_val, rdn[0]->la_value.bv_len);
}

bool directory_name_from_dn(struct buf *name, const char *pattern, struct slice dn)
{
    if (!strchr(pattern, '=')) return memchr(name->data, '=', name->size) && take_value(name, slice_str(pattern), dn);
    char *text = mem_slice_dup(dn);
    LDAPDN wanted = parse(pattern), found = parse(text);
    bool fits = false;
    /* The values of an RDN that has several can come in any order. */
    for (size_t i = 0; wanted && found && wanted[i] && found[i] && !fits; i++)
        fits = !found[i][1] && strcasecmp(wanted[i][0]->la_attr.bv_val, found[i][0]->la_attr.bv_val) == 0 &&
               take_value(name, value_of(wanted[i]), value_of(found[i]));
    ldap_dnfree(wanted);
    ldap_dnfree(found);
    mem_free(text);
    return fits;
}

bool directory_name_from_values(struct buf *name, const char *pattern, struct slice values, struct slice dn)
{
    char *text = mem_slice_dup(dn);
    LDAPDN entry = parse(text);
    bool fits = false;
    for (struct reader r = reader_of(values); reader_left(&r);) {
        struct slice value = reader_counted(&r);
        if (fits && !(entry && slice_equal(value, value_of(entry[0])))) continue;
        fits |= strchr(pattern, '=') ? directory_name_from_dn(name, pattern, value)
                                     : take_value(name, slice_str(pattern), value);
    }
    ldap_dnfree(entry);
    mem_free(text);
    return fits;
}
