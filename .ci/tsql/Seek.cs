using System.Collections.Generic;
using System.Linq;
using Microsoft.SqlServer.TransactSql.ScriptDom;

// A Seek is a table with the hint FORCESEEK. The rules that it must follow head sqlserver/statements.go.
class Seek
{
    readonly NamedTableReference reference;
    readonly string alias;
    readonly TSqlFragment query;     // the SELECT, UPDATE or DELETE that names the table
    readonly List<Condition> known;  // the conditions of that query, and of those around it
    readonly List<Condition> usable; // those of that query that compare the table with something else

    // Errors returns a line for each seek that could fail, or read more than it seems to.
    public static IEnumerable<string> Errors(List<Section> sections)
    {
        var tables = Table.All(sections.SelectMany(s => s.Batches()).ToList());
        return from section in sections
               from batch in section.Batches()
               from reference in Tree.All<NamedTableReference>(batch)
               where reference.TableHints.Any(h => h.HintKind == TableHintKind.ForceSeek)
               let seek = new Seek(batch, reference)
               let fault = seek.Fault(tables.GetValueOrDefault(reference.SchemaObject.BaseIdentifier.Value))
               where fault != null
               select $"{section.Title}+{reference.StartLine - 1}: the forced seek of {seek.alias} {fault}";
    }

    Seek(TSqlBatch batch, NamedTableReference reference)
    {
        this.reference = reference;
        alias = reference.Alias?.Value ?? reference.SchemaObject.BaseIdentifier.Value;
        var queries = Tree.All<TSqlFragment>(batch).Where(q => From(q) != null && Tree.Contains(q, reference)).ToList();
        query = queries.Last();
        known = queries.SelectMany(Conditions).ToList();
        usable = Conditions(query).Where(c => IsOwn(c.Column) && !c.Sources().Any(IsOwn)).ToList();
    }

    string Fault(Table table)
    {
        var hint = reference.TableHints.OfType<ForceSeekTableHint>().First();
        var index = hint.IndexValue ?? reference.TableHints.OfType<IndexTableHint>().FirstOrDefault()?.IndexValues.First();
        if (table == null || index == null || !table.Keys.TryGetValue(index.Value, out var key))
            return "names no known index";

        // The server must seek the first column, or else all that the hint names.
        var forced = hint.ColumnValues.Select(Condition.Name).DefaultIfEmpty(key[0]).ToList();
        if (!forced.SequenceEqual(key.Take(forced.Count)))
            return "names other columns than the first of its index";
        foreach (var column in forced)
        {
            if (!On(column).Any())
                return $"has no condition on {column}";
            if (On(column).All(c => table.MayImply(column, c)))
                return $"compares {column} only with literals, which a CHECK may imply";
        }

        if (usable.All(c => IsConstant(c)))
            return null; // nothing is joined to it
        if (forced.All(column => On(column).Any(c => IsConstant(c))))
            return $"is satisfied by a constant {string.Join(" and ", forced)}, without the joined columns";
        if (IsCorrelatedAggregate())
            return "feeds a correlated aggregate";
        return null;
    }

    bool IsOwn(string column) => column.StartsWith(alias + ".");

    IEnumerable<Condition> On(string column) => usable.Where(c => c.Column == $"{alias}.{column}");

    // IsConstant reports whether a value is the same for all rows. It follows equalities, as the server can.
    bool IsConstant(Condition condition, params string[] seen) =>
        condition.Sources().All(source => !seen.Contains(source) &&
            known.Any(c => c.IsEquality && c.Column == source && IsConstant(c, seen.Append(source).ToArray())));

    // IsCorrelatedAggregate reports whether the query aggregates this table alone. Its join then comes from an outer query.
    bool IsCorrelatedAggregate() =>
        query is QuerySpecification select && From(query).TableReferences.SequenceEqual(new[] { reference }) &&
        select.SelectElements.SelectMany(Tree.All<FunctionCall>).Any(f => Aggregates.Contains(f.FunctionName.Value));

    static readonly string[] Aggregates = { "MAX", "MIN", "SUM", "AVG", "COUNT", "COUNT_BIG" };

    static FromClause From(TSqlFragment query) => (query as QuerySpecification)?.FromClause ?? (query as UpdateDeleteSpecificationBase)?.FromClause;

    // Conditions returns those of a query's WHERE and ON, without its subqueries'.
    static IEnumerable<Condition> Conditions(TSqlFragment query)
    {
        var where = (query as QuerySpecification)?.WhereClause ?? (query as UpdateDeleteSpecificationBase)?.WhereClause;
        return From(query).TableReferences.SelectMany(Ons).Append(where?.SearchCondition).SelectMany(Condition.All);
    }

    static IEnumerable<BooleanExpression> Ons(TableReference table) => table is JoinTableReference join
        ? Ons(join.FirstTableReference).Concat(Ons(join.SecondTableReference)).Append((join as QualifiedJoin)?.SearchCondition)
        : Enumerable.Empty<BooleanExpression>();
}
