using System.Collections.Generic;
using System.Linq;
using Microsoft.SqlServer.TransactSql.ScriptDom;
using static Microsoft.SqlServer.TransactSql.ScriptDom.BooleanComparisonType;

// A Condition compares a bare column with a value, so that an index on that column can be sought.
class Condition
{
    public string Column; // as written, such as r.lane
    public bool IsEquality;
    public ScalarExpression Value;

    static readonly BooleanComparisonType[] Ranges = { LessThan, LessThanOrEqualTo, GreaterThan, GreaterThanOrEqualTo };

    // All returns the conditions that AND joins. It leaves out any other part, such as an OR.
    public static IEnumerable<Condition> All(BooleanExpression expression)
    {
        switch (expression)
        {
            case BooleanParenthesisExpression e:
                return All(e.Expression);
            case BooleanBinaryExpression e when e.BinaryExpressionType == BooleanBinaryExpressionType.And:
                return All(e.FirstExpression).Concat(All(e.SecondExpression));
            case BooleanComparisonExpression e when e.ComparisonType == BooleanComparisonType.Equals:
                return Of(e.FirstExpression, e.SecondExpression, equality: true);
            case BooleanComparisonExpression e when Ranges.Contains(e.ComparisonType):
                return Of(e.FirstExpression, e.SecondExpression);
            case BooleanTernaryExpression e when e.TernaryExpressionType == BooleanTernaryExpressionType.Between:
                return Of(e.FirstExpression, e.SecondExpression).Concat(Of(e.FirstExpression, e.ThirdExpression));
            default:
                return Enumerable.Empty<Condition>();
        }
    }

    // Of returns a condition for each side of a comparison that is a column.
    static IEnumerable<Condition> Of(ScalarExpression left, ScalarExpression right, bool equality = false)
    {
        if (left is ColumnReferenceExpression first)
            yield return new Condition { Column = Name(first), IsEquality = equality, Value = right };
        if (right is ColumnReferenceExpression second)
            yield return new Condition { Column = Name(second), IsEquality = equality, Value = left };
    }

    public static string Name(ColumnReferenceExpression column) => string.Join(".", column.MultiPartIdentifier.Identifiers.Select(i => i.Value));

    // Sources returns the columns that the value depends on. DATEADD's unit only looks like one, and has no alias.
    public List<string> Sources() =>
        Tree.All<ColumnReferenceExpression>(Value).Where(c => c.MultiPartIdentifier?.Count > 1).Select(Name).ToList();

    // IsLiteral reports whether the server knows the value when it compiles the statement.
    public bool IsLiteral => !Sources().Any() && !Tree.All<VariableReference>(Value).Any();
}
